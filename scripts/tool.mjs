// Runs a program of scripts/tools, as in `node scripts/tool.mjs typedoc`. Only the docs site and the long tests need
// these programs, so `npm ci` leaves them out. They are installed on first use, and again when their lock file has
// changed.
import { execFileSync } from 'node:child_process';
import { cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, realpathSync, renameSync, rmSync } from 'node:fs';
import { createHash } from 'node:crypto';
import { join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';

const manifests = fileURLToPath(new URL('tools', import.meta.url));
const cache = fileURLToPath(new URL('../.data/tools', import.meta.url));
const lock = readFileSync(join(manifests, 'package-lock.json'));
const installed = join(cache, createHash('sha256').update(lock).digest('hex').slice(0, 12));

if (!existsSync(installed)) {
  mkdirSync(cache, { recursive: true });
  // Two tests may get here at once, so the folder gets its name only when it is complete.
  const draft = mkdtempSync(`${installed}-`);
  try {
    cpSync(manifests, draft, { recursive: true });
    execFileSync('npm', ['ci', '--ignore-scripts', '--no-audit', '--no-fund'], { cwd: draft, stdio: 'inherit' });
    if (!existsSync(installed)) renameSync(draft, installed);
  } finally {
    rmSync(draft, { recursive: true, force: true });
  }
}

// The program runs in this process, so that signals reach it.
const program = realpathSync(join(installed, 'node_modules/.bin', process.argv[2]));
process.argv.splice(1, 2, program);
await import(pathToFileURL(program).href);
