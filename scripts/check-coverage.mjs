// Fails unless `npm test` and `npm run test:slow` together took every branch of the files in `collectCoverageFrom` of
// jest.config.cjs. Jest's own threshold sees only one run. Arguments name other folders with reports, such as those of
// CI's shards.
import { readFileSync, statSync } from 'node:fs';
import { basename, relative } from 'node:path';
import istanbul from 'istanbul-lib-coverage';

const givenFolders = process.argv.slice(2);
const commandsByFolder =
  givenFolders.length > 0
    ? givenFolders.map((folder) => [folder, `.ci/run ${basename(folder).replace('-of-', '/')}`])
    : [
        ['.data/coverage/quick', 'npm test'],
        ['.data/coverage/slow', 'npm run test:slow'],
      ];
const changedAt = (file) => statSync(file, { throwIfNoEntry: false })?.mtimeMs ?? Infinity;

function fail(message) {
  console.error(message);
  process.exit(1);
}

const coverage = istanbul.createCoverageMap();
for (const [folder, command] of commandsByFolder) {
  const file = `${folder}/coverage-final.json`;
  const report = changedAt(file) === Infinity ? {} : JSON.parse(readFileSync(file, 'utf8'));
  const sources = Object.keys(report);
  if (sources.length === 0 || sources.some((source) => changedAt(source) > changedAt(file))) {
    fail(
      `The coverage of "${command}" is missing or older than the code. Run it, and then scripts/check-coverage.mjs again.`,
    );
  }
  coverage.merge(report);
}

const missed = coverage.files().flatMap((source) => {
  const { b: counts, branchMap } = coverage.fileCoverageFor(source);
  return Object.entries(branchMap)
    .filter(([id]) => counts[id].includes(0))
    .map(
      ([id, { loc, type }]) =>
        `${relative('.', source)}:${loc.start.line}: ${type}, taken ${counts[id].join(' and ')} times`,
    );
});
if (missed.length > 0) fail(`No test takes these branches:\n${missed.join('\n')}`);
console.log(
  `The tests took all ${coverage.getCoverageSummary().branches.total} branches of ${coverage.files().length} files.`,
);
