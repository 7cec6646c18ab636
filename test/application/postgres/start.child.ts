import { startPostgres } from '../../../scripts/postgres/start-postgres';

/** Starts a server with the options in the first argument, prints its URL or the error, and runs until it is killed. */
async function main(): Promise<void> {
  const { url } = await startPostgres(JSON.parse(process.argv[2]!) as object);
  setInterval(() => {}, 1_000);
  process.stdout.write(`${url}\n`);
}

main().catch((error: Error) => process.stdout.write(`${error.message}\n`));
