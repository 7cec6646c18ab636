// `npm run example <name>`: installs the package into a copy of an application in examples/, and starts it.
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { connect } from 'node:net';
import { join, resolve } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { name as packageName, version } from '../package.json';
import { chooseDatabase, lineOfUrl, type LocalDatabase, startDatabase } from './postgres/local-database';

async function main(name: string | undefined): Promise<void> {
  const names = readdirSync('examples').filter((entry) => !entry.includes('.'));
  if (name === undefined || !names.includes(name)) {
    throw new Error(`Name an example: ${names.map((each) => `npm run example ${each}`).join(', or ')}.`);
  }
  // A copy, because npm writes the tarball's path into the example's package.json.
  const folder = resolve('.data/examples', name);
  rmSync(join(folder, 'src'), { recursive: true, force: true });
  cpSync(join('examples', name), folder, { recursive: true });

  console.log('Packing the package…');
  npm(['pack', '--ignore-scripts=false', '--loglevel=error', '--pack-destination', folder], '.');
  console.log(`Installing the example in .data/examples/${name}…`);
  npm(['install', '--prefer-offline', '--no-audit', '--no-fund', `./${packageName}-${version}.tgz`], folder);

  let database: LocalDatabase | undefined;
  if (process.env.DATABASE_URL) {
    console.log(lineOfUrl(process.env.DATABASE_URL));
  } else {
    const choice = chooseDatabase();
    console.log(choice.lines.join('\n'));
    database = await startDatabase(choice);
  }
  try {
    await runExample(folder, database?.url ?? process.env.DATABASE_URL!);
  } finally {
    await database?.stop();
  }
}

/** Runs npm in a folder, and shows only its warnings and errors. */
function npm(args: readonly string[], cwd: string): void {
  execFileSync('npm', args, { cwd, stdio: ['ignore', 'ignore', 'inherit'] });
}

/** Runs `npm start` in the example's folder, and resolves when the application has shut down. */
async function runExample(folder: string, databaseUrl: string): Promise<void> {
  const port = process.env.PORT ?? '3000';
  const url = `http://localhost:${port}`;
  const instructions = `
The example has started. Place an order in another terminal, and log in with any name and the password "secret":

  curl --json '{"item":"a lamp"}' ${url}/orders
  ${url}/admin/deliveries

Press Ctrl-C to stop.`;
  const env = { WAREHOUSE_URL: `${url}/test-receiver`, ...process.env, DATABASE_URL: databaseUrl };
  const example = spawn('npm', ['start'], { cwd: folder, env, stdio: 'inherit' });
  // The application needs its database until it has shut down, so this process must outlive the signal.
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.on(signal, () => example.kill(signal));
  // Nest logs every route while it starts, which would push the instructions off the screen.
  void untilListening(Number(port)).then(() => console.log(instructions));
  const [code] = (await once(example, 'exit')) as [number | null];
  process.exitCode = code ?? 0;
}

/** Resolves when a server on this machine accepts connections at the port. Its timer doesn't keep the process alive. */
async function untilListening(port: number): Promise<void> {
  for (;;) {
    await sleep(500, undefined, { ref: false });
    const socket = connect(port, '127.0.0.1');
    const isListening = await once(socket, 'connect').then(
      () => true,
      () => false,
    );
    socket.destroy();
    if (isListening) return;
  }
}

main(process.argv[2]).catch((error: unknown) => {
  console.error(error instanceof Error ? error.message : String(error));
  process.exitCode = 1;
});
