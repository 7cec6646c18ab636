// Jest starts the largest files first, but some are a few lines that run for minutes, and would end long after all others.
// Those begin with the comment `// @starts-first`.
const { readFileSync } = require('node:fs');
const { default: Sequencer } = require('@jest/test-sequencer');

module.exports = class extends Sequencer {
  async sort(tests) {
    const sorted = await super.sort(tests);
    const first = sorted.filter(({ path }) => readFileSync(path, 'utf8').startsWith('// @starts-first'));
    return [...new Set([...first, ...sorted])];
  }
};
