import 'reflect-metadata';
import { startApplication } from '../application';
import { firstSignal } from '../run-until-signal';
import { freePort } from '../free-port';
import { newSecrets } from '../secrets';
import { ShopLogger } from '../shop/shop-logger';
import { DemoEnvironment } from './demo-environment';
import { Story, type Facts } from './story';
import { table, verdict } from './verdict';

const lineWidth = 100;

/**
 * `npm run demo`: exits with code 0 if every guarantee was kept, 1 if not, and 130 after Ctrl-C during the story. In a
 * terminal, the shop of `npm start` follows.
 */
async function main(): Promise<number> {
  const signalled = firstSignal();
  const startedAt = performance.now();
  printWrapped('Starting five partners and a mail server on this machine.');
  const environment = await DemoEnvironment.create(printWrapped);
  try {
    const facts = await Promise.race([new Story(environment, printWrapped).run(), signalled]);
    if (!facts) return 130;
    console.log(['', ...table(facts), ''].join('\n'));
    const problems = verdict(facts);
    for (const problem of problems) printWrapped(`WRONG: ${problem}`);
    if (problems.length > 0) return 1;
    const seconds = ((performance.now() - startedAt) / 1_000).toFixed(0);
    printWrapped(
      `Success after ${seconds} s: everything that was committed has arrived, nothing that was rolled back has, and messages that were ` +
        'sent twice had the same id.',
    );
    if (process.stdout.isTTY && environment.database.ownsServer) await showShop(environment, facts, signalled);
    return 0;
  } finally {
    await environment.close();
  }
}

/** Runs the shop of `npm start` on the data of the demo. */
async function showShop(
  { database, receivers }: DemoEnvironment,
  { deliveries }: Facts,
  signalled: Promise<void>,
): Promise<void> {
  const port = await freePort(3_000);
  const configuration = {
    ...receivers.settings,
    shop: receivers,
    databaseUrl: database.url,
    canListen: database.canListen,
    ownsDatabase: true,
    replica: '1',
    operatorToken: newSecrets().tokenDigestKeys[0],
    publicUrl: `http://localhost:${port}`,
    testLogin: true,
  };
  const application = await startApplication(configuration, port, new ShopLogger(['error', 'fatal']));
  const { id } = deliveries.find(({ handle, partner }) => handle === 'ivy' && partner === 'Acme')!;
  printWrapped(`\nHow the message about ivy survived the crash: ${application.url}/admin/deliveries/messages/${id}`);
  printWrapped(`Break something yourself: ${application.url}\n\nPress Ctrl-C to stop.`);
  await signalled;
  await application.close();
}

/** Prints a text, wrapped at spaces to fit the line width. */
function printWrapped(text: string): void {
  console.log(text.replaceAll(new RegExp(`(?=.{${lineWidth + 1}})(.{1,${lineWidth}}) `, 'g'), '$1\n'));
}

main().then(
  (code) => process.exit(code),
  (error: unknown) => {
    console.error(`The demo failed. ${error instanceof Error ? error.message : String(error)}`);
    process.exit(1);
  },
);
