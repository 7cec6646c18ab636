// Ends the run if a test file takes far too long, and says where the file is. Jest's own timeout can't stop a test that
// blocks its worker, such as with `execFileSync`. And if every test of a file times out, Jest is silent for hours.
const { writeSync } = require('node:fs');
const path = require('node:path');

/** How long a file may take, as a multiple of the default timeout of one test. */
const maxTimeoutsPerFile = 5;

module.exports = class {
  /** The timer, the newest test and the first failure of each running file, by the file's path. */
  running = new Map();

  constructor({ rootDir, testTimeout }) {
    this.root = rootDir;
    this.maxFileMs = maxTimeoutsPerFile * testTimeout;
  }

  onTestFileStart(file) {
    const timer = setTimeout(() => this.endRun(file), this.maxFileMs).unref();
    this.running.set(file.path, { timer });
  }

  onTestCaseStart(file, { fullName }) {
    const state = this.running.get(file.path) ?? {};
    state.test = fullName;
  }

  onTestCaseResult(file, { fullName, failureMessages: [message] }) {
    const state = this.running.get(file.path) ?? {};
    if (message) {
      state.failure ??= `Its first failure was in "${fullName}":\n${message.slice(0, 2_000)}\n`;
    }
  }

  onTestFileResult(file) {
    clearTimeout(this.running.get(file.path)?.timer);
    this.running.delete(file.path);
  }

  endRun(file) {
    const { test, failure = '' } = this.running.get(file.path);
    const place = test === undefined ? 'before its first test' : `in or after "${test}"`;
    const name = path.relative(this.root, file.path);
    // Jest buffers what is written to `process.stderr`.
    writeSync(process.stderr.fd, `FAIL ${name} is still ${place} after ${this.maxFileMs / 1_000} s.\n${failure}`);
    process.exit(1);
  }
};
