const TestEnvironment = require('./environment.cjs');

/** For mutants: skips the rest of a file once a test has failed and another one has passed. */
module.exports = class UntilFailure extends TestEnvironment {
  results = new Set();

  handleTestEvent({ name, test }) {
    if (name === 'test_done') this.results.add(test.errors.length === 0);
    if (name === 'test_start' && this.results.size === 2) test.mode = 'skip';
  }
};
