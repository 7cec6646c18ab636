import { runBin } from './commands';

/** Returns what the command `situation` prints for a database: the first line and all further problems, as one line. */
export async function firstLine({ url }: { readonly url: string }): Promise<string> {
  const { stdout } = await runBin(['situation'], { DATABASE_URL: url });
  return stdout.replaceAll(/\s+/g, ' ');
}
