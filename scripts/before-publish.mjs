// npm runs this as `prepublishOnly`, and publishes nothing unless it succeeds: the long tests must pass on the very
// commit that is published. `npm pack` and installations from a git URL don't run it.
import { execFileSync, spawnSync } from 'node:child_process';

// npm passes the flags of `npm publish` on in these variables. They would also apply to the packages that tests
// install.
const publishFlags = ['npm_config_dry_run', 'npm_config_otp', 'npm_config_provenance', 'npm_config_tag'];
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !publishFlags.includes(name)));

function git(...args) {
  return execFileSync('git', args, { encoding: 'utf8' }).trimEnd();
}

function refuse(reason) {
  console.error(`The package is not published. ${reason}`);
  process.exit(1);
}

/** Returns the current commit, and refuses a working tree that differs from it. */
function requireCleanCommit() {
  const changes = git('status', '--porcelain', '--untracked-files=normal');
  if (changes !== '') {
    refuse(`Commit or remove these changes, and publish again:\n${changes}`);
  }
  return git('rev-parse', 'HEAD');
}

const testedCommit = requireCleanCommit();
for (const script of ['build', 'test:long']) {
  const { status } = spawnSync('npm', ['run', script], { env, stdio: 'inherit' });
  if (status !== 0) {
    refuse(`"npm run ${script}" failed on commit ${testedCommit}.`);
  }
}
// The tests take hours, and npm packs the files only afterwards.
if (requireCleanCommit() !== testedCommit) {
  refuse(`The tests ran on commit ${testedCommit}, but another one is checked out now. Publish again.`);
}
