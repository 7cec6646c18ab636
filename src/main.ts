import 'reflect-metadata';
import { chooseDatabase, lineOfUrl, startDatabase, type LocalDatabase } from '../scripts/postgres/local-database';
import type { Application } from './application';
import { readEnvironment } from './configuration';
import { runUntilSignal } from './run-until-signal';
import { freePort } from './free-port';
import { machineSecrets } from './machine-secrets';
import type { ShopReceivers } from './shop/shop-receivers';

/** Runs the application until SIGINT or SIGTERM. */
async function main(): Promise<void> {
  // Lets the dashboard show where a handler has thrown in its TypeScript source.
  process.setSourceMapsEnabled(true);
  if (process.env.NODE_ENV !== 'production') process.env.PORT ??= String(await freePort(3_000));
  const { databaseUrl, port, secrets, wantsShop, ...environment } = readEnvironment(process.env);
  /** The database server, if this process started it. */
  let postgres: LocalDatabase | undefined;
  let shop: ShopReceivers | undefined;
  let application: Application | undefined;
  await runUntilSignal({
    start: async () => {
      let url = databaseUrl;
      if (url === undefined) {
        const choice = chooseDatabase('.data');
        print(choice.lines.join('\n'));
        print('Starting the database…');
        postgres = await startDatabase(choice);
        url = postgres.url;
      } else {
        print(lineOfUrl(url));
      }
      print('Loading the application, and compiling what has changed…');
      // Not imported at the top, where it would delay the first line by seconds.
      const { startApplication } = require('./application') as typeof import('./application');
      const { ShopLogger } = require('./shop/shop-logger') as typeof import('./shop/shop-logger');
      const receivers = require('./shop/shop-receivers') as typeof import('./shop/shop-receivers');
      if (postgres && wantsShop) shop = await receivers.ShopReceivers.start();
      print('Preparing the tables…');
      const configuration = {
        ...environment,
        ...shop?.settings,
        shop,
        onProgress: print,
        databaseUrl: url,
        canListen: postgres?.canListen ?? true,
        ownsDatabase: postgres !== undefined,
        secrets: secrets ?? machineSecrets(),
      };
      application = await startApplication(configuration, port, new ShopLogger(['warn', 'error', 'fatal']));
      const needsToken = databaseUrl !== undefined && !process.env.OPERATOR_TOKEN;
      const token = needsToken ? `\nOperators log in with any name and the password ${environment.operatorToken}.` : '';
      print(`\nOpen ${application.url}${token}\n\nPress Ctrl-C to stop.`);
    },
    stop: async () => {
      await application?.close();
      await shop?.close();
      await postgres?.stop();
    },
  });
}

const print = (text: string): void => void process.stdout.write(`${text}\n`);

main().catch((error: unknown) => {
  process.stderr.write(`${error instanceof Error ? error.message : String(error)}\n`);
  process.exitCode = 1;
});
