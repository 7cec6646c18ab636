import { execFileSync, spawn, spawnSync, type ChildProcess } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { codeCache, type TsChildOptions } from '../ts-child';

/** The commit of each release, oldest first. */
export const releases = {
  '0.1.0': '4bd614cb9201c403c47d055386a487806fff794a',
  '1.0.0-rc.1': '09e55d00c2b532b9fa0a09a96c56b2e269466e7b',
  // Its package.json still says 1.0.0-rc.1.
  d05b1c9e: 'd05b1c9effe8cdd357a6fccbe80ef3bfbc16c379',
  '1.0.0': '1f33be67109b7a1d13b88b6fdd4ebe393c6de774',
  '1.1.0': '565b5750334195f52fd3e6151da7f61da8fe20e3',
  '1.2.0': '5e4162757c0e26a6e5646cb52a959e9b6459f9ab',
  '1.3.0': '6666847506ffa91fc317afe8e03b27b0fa299dbb',
  '1.4.0': '16d0526471f6f7c334af963f8bfd21df890fbf81',
  '1.5.0': 'e174c8d408d3559a145a15b617dd92f1426df5a2',
  '1.6.0': '0a9a352c7a550881ebcee71e432a5eda21b814e6',
  '1.7.0': '4603e0a03c43b70e8c706db2c6f7abf39c5d20c6',
  '1.8.0': 'b84d6abb8e4f7de843af9aecf4b209dbb604a9e9',
  '1.9.0': 'eef31e3cf4ae1e001d2ab6a78c79128113cad0fb',
  '2.0.0': '66462f178abe7039cf0df1b574d295e707c1575c',
} as const;

export type Release = keyof typeof releases;

export const lastRelease = Object.keys(releases).at(-1) as Release;

/** The releases with handlers, the inbox, brokers and ordered endpoints, which `back-office.ts` uses. */
export const withBackOffice = (Object.keys(releases) as Release[]).slice(2);

/** The releases with subjects, causes and thrown errors, which `fill-stories.ts` uses. */
export const withStories = withBackOffice.slice(1);

/** The releases with subscriptions, `latestOnly` and replays, which `bookings.ts` uses. */
export const withBookings = withStories.slice(1);

/** The releases with schedules and reactions, which `housekeeping.ts` uses. */
export const withHousekeeping = withBookings.slice(1);

/** The releases with outputs, priorities and seats, which `studio.ts` uses. */
export const withStudio = withHousekeeping.slice(1);

/** The releases with formats and a lane for each email handler, which `moved.ts` uses. */
export const withFormats = withStudio.slice(1);

/** The releases with `EmailQueue`, learned rates and batch handlers, which `campaign.ts` uses. */
export const withCampaign = withFormats.slice(1);

/** The releases that retry single recipients and whole batches, which `fill-retries.ts` uses. */
export const withPartialRetries = withCampaign.slice(1);

/** The releases with dedupe keys for handlers and emails, which `invoices.ts` uses. */
export const withInvoices = withPartialRetries.slice(1);

/** The releases that catch up after an outage, which `shipping.ts` uses. */
export const withCatchUps = withInvoices.slice(1);

/** The releases with `perSecondPerTenant` and `dedupeUntil`, which `payouts.ts` uses. */
export const withPayouts = withCatchUps.slice(2);

const root = join(__dirname, '..', '..', '..');
/** Inside the repository, so that a release finds today's `node_modules`. */
const cache = join(root, '.data', 'releases');

/**
 * Extracts the files of a release from git, once, and returns their folder. Tests share it: don't change anything in
 * it.
 *
 * @throws Error if the clone doesn't have the release's commit
 */
export function checkout(release: Release): string {
  const commit = releases[release];
  const folder = join(cache, commit);
  if (existsSync(folder)) return folder;
  requireCommit(release);
  mkdirSync(cache, { recursive: true });
  const draft = mkdtempSync(`${folder}-`);
  try {
    const archive = execFileSync('git', ['archive', commit], { cwd: root, maxBuffer: Infinity });
    execFileSync('tar', ['-x', '-f', '-', '-C', draft], { input: archive });
    renameSync(draft, folder);
  } catch (error) {
    rmSync(draft, { recursive: true, force: true });
    // Another test file may have extracted the release at the same time.
    if (!existsSync(folder)) throw error;
  }
  return folder;
}

/**
 * Like `spawnTs`, but every import of `nest-deliveries` in the child is the code of `release`.
 *
 * @param entryFile Absolute path, or relative to the root of today's repository
 */
export function spawnRelease(release: Release, entryFile: string, options: TsChildOptions = {}): ChildProcess {
  const { args = [], env = {}, cwd = root, stdio = ['ignore', 'pipe', 'pipe', 'ipc'] } = options;
  return spawn(process.execPath, [...codeCache, '--require', tsHookOf(release), resolve(root, entryFile), ...args], {
    cwd,
    env: { ...process.env, ...env },
    stdio,
  });
}

/**
 * The release's own hook, which reads the path aliases from the release's tsconfig.json. Up to 1.3.0, it was in
 * test/support.
 */
function tsHookOf(release: Release): string {
  const folder = checkout(release);
  const hook = join(folder, 'scripts/ts-hook.cjs');
  return existsSync(hook) ? hook : join(folder, 'test/support/ts-hook.cjs');
}

function requireCommit(release: Release): void {
  const commit = releases[release];
  const { status, stderr, error } = spawnSync('git', ['cat-file', '-e', `${commit}^{commit}`], { cwd: root });
  if (status === 0) return;
  throw new Error(
    `This test runs release ${release} from git, but can't read its commit ${commit.slice(0, 7)}. It needs a clone with the full ` +
      `history: in a shallow clone, run "git fetch --unshallow". git said: ${error?.message ?? String(stderr).trim()}`,
  );
}
