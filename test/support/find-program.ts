// Called from Jest's globalSetup: use only relative imports without an extension.
import { accessSync, constants } from 'node:fs';
import { delimiter, join } from 'node:path';

/**
 * Path of the first of these programs that is installed. Debian's servers are in /usr/sbin, which isn't on the PATH of
 * every user.
 */
export function findProgram(...names: string[]): string | undefined {
  const folders = [...(process.env.PATH ?? '').split(delimiter), '/usr/sbin'];
  const paths = names.flatMap((name) => (name.includes('/') ? name : folders.map((folder) => join(folder, name))));
  return paths.find((path) => {
    try {
      accessSync(path, constants.X_OK);
      return true;
    } catch {
      return false;
    }
  });
}

/** The shell without a window starts in a third of the CPU time. */
export const findChromium = (): string | undefined =>
  findProgram(
    'chromium-headless-shell',
    'chromium',
    'google-chrome',
    '/Applications/Google Chrome.app/Contents/MacOS/Google Chrome',
    '/Applications/Chromium.app/Contents/MacOS/Chromium',
  );

/**
 * Whether to skip tests because a program is missing. Prints the reason.
 *
 * @throws Error in CI, where nothing may be skipped
 */
export function isMissing(program: string, path: string | undefined, tests: string): boolean {
  if (path) return false;
  if (process.env.CI) throw new Error(`${program} is not installed.`);
  process.stderr.write(`\nSKIPPED, because ${program} is not installed: ${tests}\n\n`);
  return true;
}
