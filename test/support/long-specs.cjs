const { readdirSync, readFileSync } = require('node:fs');
const path = require('node:path');

const root = path.join(__dirname, '../..');
const hasLongCases = (file) => /from '[./]+support\/long-run'/.test(readFileSync(path.join(root, file), 'utf8'));

/** The paths of the long run's specs: the long files, and the specs of CI that import `long-run.ts`. */
exports.findLongSpecs = () =>
  readdirSync(path.join(root, 'test'), { recursive: true })
    .filter((file) => file.endsWith('.spec.ts') && !file.includes('node_modules'))
    .map((file) => path.join('test', file))
    .filter((file) => file.endsWith('.long.spec.ts') || hasLongCases(file));
