// `npm run release:check`: packs the current commit, tests that tarball, and leaves it in .data/release to be published.
// This script installs the dependencies itself, so it imports none.
import { execFileSync, spawnSync } from 'node:child_process';
import { mkdirSync, readdirSync, readFileSync, renameSync, rmSync } from 'node:fs';
import { join, normalize, resolve } from 'node:path';

const candidateFolder = '.data/release-candidate';
/** Has a tarball only after a check has passed. */
const releaseFolder = '.data/release';
const { version, exports } = JSON.parse(readFileSync('package.json', 'utf8'));
const secondsByPart = new Map();

const outputOf = (command, ...args) => execFileSync(command, args, { encoding: 'utf8' }).trimEnd();

function printTimes() {
  for (const [part, seconds] of secondsByPart) console.log(`${String(seconds).padStart(6)} s  ${part}`);
}

function refuse(reason) {
  printTimes();
  console.error(`Version ${version} can't be released. ${reason}`);
  process.exit(1);
}

/** Returns the current commit, and refuses a working tree that differs from it. */
function requireCleanCommit() {
  const changes = outputOf('git', 'status', '--porcelain', '--untracked-files=normal');
  if (changes !== '') refuse(`Commit or remove these changes, and run the check again:\n${changes}`);
  return outputOf('git', 'rev-parse', 'HEAD');
}

function runPart(command, variables = {}) {
  console.log(`\n> ${command}`);
  const startedAtMs = performance.now();
  const { status } = spawnSync(command, { shell: true, stdio: 'inherit', env: { ...process.env, ...variables } });
  secondsByPart.set(command, Math.round((performance.now() - startedAtMs) / 1_000));
  if (status !== 0) refuse(`"${command}" failed.`);
}

/** Returns the name of the new tarball in the candidate's folder. */
function pack() {
  mkdirSync(candidateFolder, { recursive: true });
  // With the setting `ignore-scripts`, `npm pack` wouldn't build the package, and wouldn't say so.
  runPart('npm run --silent build:package');
  runPart(`npm pack --ignore-scripts --loglevel=error --pack-destination ${candidateFolder}`);
  // The tests must find the compiled code only in the tarball.
  rmSync('build', { recursive: true, force: true });
  return readdirSync(candidateFolder)[0];
}

function requireEntryPoints(tarball) {
  const packedFiles = new Set(outputOf('tar', '-tzf', tarball).split('\n'));
  const entryFiles = Object.values(exports).flatMap((entry) =>
    typeof entry === 'string' ? [entry] : Object.values(entry),
  );
  const missing = entryFiles.map(normalize).filter((file) => !packedFiles.has(`package/${file}`));
  if (missing.length > 0) refuse(`The tarball lacks these files of the build:\n${missing.join('\n')}`);
}

for (const folder of [candidateFolder, releaseFolder]) rmSync(folder, { recursive: true, force: true });
const commit = requireCleanCommit();

runPart('npm ci --prefer-offline --no-audit --no-fund');
const fileName = pack();
const TEST_TARBALL = resolve(candidateFolder, fileName);
requireEntryPoints(TEST_TARBALL);
runPart('.ci/run', { TEST_TARBALL });
runPart('npm run test:extended', { TEST_TARBALL });
runPart('npm run test:long -- release', { TEST_TARBALL });

if (requireCleanCommit() !== commit) {
  refuse(`The tests began on commit ${commit}, but another one is checked out now. Run the check again.`);
}
renameSync(candidateFolder, releaseFolder);
printTimes();
console.log(`Commit ${commit} has passed. The tested package is ./${join(releaseFolder, fileName)}`);
