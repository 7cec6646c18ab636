// Keeps the last times of each test file in .data/test-times.tsv, slowest first. test/README.md explains the columns.
const { existsSync, mkdirSync, readFileSync, writeFileSync } = require('node:fs');
const path = require('node:path');
const { takeCpu } = require('./cpu-times.cjs');

const heading = 'seconds\tjest\tchild\tserver\tfile';
const fileOf = (line) => line.split('\t').at(-1);

module.exports = class {
  constructor({ rootDir }) {
    this.root = rootDir;
  }

  onRunComplete(_contexts, { testResults }) {
    const file = path.join(this.root, '.data', 'test-times.tsv');
    const [first, ...before] = existsSync(file) ? readFileSync(file, 'utf8').trim().split('\n') : [];
    const kept = first === heading ? before.filter((line) => existsSync(path.join(this.root, fileOf(line)))) : [];
    const now = testResults.map(({ perfStats, testFilePath }) => {
      const times = [perfStats.runtime / 1_000, ...takeCpu(testFilePath)].map((each) => each?.toFixed(1) ?? '-');
      return [...times, path.relative(this.root, testFilePath)].join('\t');
    });
    const byFile = new Map([...kept, ...now].map((line) => [fileOf(line), line]));
    const lines = [...byFile.values()].toSorted((a, b) => parseFloat(b) - parseFloat(a));
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(file, [heading, ...lines, ''].join('\n'));
  }
};
