// Ends a run in which nothing happens any more, and names the tests that were running. Jest's own timeout can't stop a
// test that blocks its worker's event loop, such as one that waits for a child process with `execFileSync`.
const { writeSync } = require('node:fs');
const path = require('node:path');

/** Added to the default timeout of tests, because some files allow theirs ten minutes. */
const extraSilenceMs = 480_000;

module.exports = class {
  /** The title of the newest test of each running file, by the file's path. */
  running = new Map();

  constructor({ rootDir, testTimeout }) {
    this.root = rootDir;
    this.maxSilenceMs = testTimeout + extraSilenceMs;
  }

  onTestFileStart(file) {
    this.running.set(file.path, 'before its first test');
    this.restartTimer();
  }

  onTestCaseStart(file, { fullName }) {
    this.running.set(file.path, `in or after "${fullName}"`);
    this.restartTimer();
  }

  onTestFileResult(file) {
    this.running.delete(file.path);
    this.restartTimer();
  }

  onRunComplete() {
    clearTimeout(this.timer);
  }

  restartTimer() {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.endRun(), this.maxSilenceMs);
  }

  endRun() {
    const lines = [...this.running].map(([file, place]) => `FAIL ${path.relative(this.root, file)} hangs ${place}.`);
    lines.push(`No test has started for ${this.maxSilenceMs / 1_000} s, so the run ends.`);
    // Jest buffers what is written to `process.stderr`.
    writeSync(process.stderr.fd, `${lines.join('\n')}\n`);
    process.exit(1);
  }
};
