import { execFile } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';
import { promisify } from 'node:util';
import type { Installer } from './make-application';
import { root } from './tarball';

const run = promisify(execFile);

/** The lines of the manual that add the package from a clone. */
function documentedLines(clone: string): string {
  const manual = readFileSync(join(root, 'docs/reference/versions-and-speed.md'), 'utf8');
  return /^url=.*\npnpm add .*$/m.exec(manual)![0].replaceAll('/path/to/nest-deliveries', clone);
}

/** Installs pnpm from its npm package. The result adds the package to an application as the manual says. */
export async function installPnpm(folder: string, major: string): Promise<Installer> {
  mkdirSync(folder, { recursive: true });
  const manifest = { name: 'pnpm-beside', private: true, dependencies: { pnpm: major }, allowScripts: { pnpm: true } };
  writeFileSync(join(folder, 'package.json'), JSON.stringify(manifest));
  await run('npm', ['install', '--prefer-offline', '--no-audit', '--no-fund'], { cwd: folder });
  const PATH = join(folder, 'node_modules/.bin') + delimiter + process.env.PATH;
  // The build from git runs `npm install`, which would ask the registry about every package.
  const env = { ...process.env, PATH, npm_config_prefer_offline: 'true' };

  return async (cwd, source) => {
    const path = join(cwd, 'package.json');
    const application = JSON.parse(readFileSync(path, 'utf8')) as { dependencies: Record<string, string> };
    delete application.dependencies['nest-deliveries'];
    writeFileSync(path, JSON.stringify(application));
    const clone = /^git\+file:\/\/(.*)/.exec(source)?.[1];
    const script = clone ? documentedLines(clone) : `pnpm add '${source}'`;
    // pnpm writes its errors to standard output.
    await run('sh', ['-ec', script], { cwd, env }).catch((error: Error & { stdout: string }) => {
      throw new Error(error.message + error.stdout);
    });
  };
}
