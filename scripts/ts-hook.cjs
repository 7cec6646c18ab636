// Preloaded with `node --require`, it lets a Node process run TypeScript with decorators, their metadata and the path
// aliases of tsconfig.json. Uses the same compiler settings as Jest, so that children behave like the tests. Plain
// JavaScript, because nothing can compile it before it runs. Compiled files are cached by content next to the
// dependencies: a full test run starts about a hundred children with a few hundred files each.
const { createHash } = require('node:crypto');
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const path = require('node:path');

const root = path.join(__dirname, '..');
const options = require('./swc-options.cjs');
const { paths } = JSON.parse(readFileSync(path.join(root, 'tsconfig.json'), 'utf8')).compilerOptions;

/**
 * Turns `nest-deliveries/*` into a regular expression that captures the part for `*`, which is inserted into the target
 * path.
 */
const aliases = Object.entries(paths).map(([from, [to]]) => ({
  pattern: new RegExp(`^${from.replace('*', '([^/]+)')}$`),
  target: path.join(root, to.replace('*', '$1')),
}));

// oxlint-disable no-underscore-dangle -- Node's names for the replaceable hooks of require()
const resolve = Module._resolveFilename;
Module._resolveFilename = function resolveAlias(request, ...rest) {
  const alias = aliases.find(({ pattern }) => pattern.test(request));
  return resolve.call(this, alias ? request.replace(alias.pattern, alias.target) : request, ...rest);
};

const kept = path.join(root, 'node_modules', '.cache', 'nest-deliveries-children');
const compiler = JSON.stringify([require('@swc/core/package.json').version, options]);

Module._extensions['.ts'] = (module, filename) => {
  const text = readFileSync(filename, 'utf8');
  // A source map is larger than its code, and Node reads it only on request.
  const sourceMaps = process.sourceMapsEnabled && options.sourceMaps;
  const key = createHash('sha256').update(`${compiler}${sourceMaps}${filename}\n${text}`).digest('hex');
  module._compile(codeOf(text, { filename, sourceMaps }, path.join(kept, `${key}.js`)), filename);
};

function codeOf(text, ownOptions, file) {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    const { code } = require('@swc/core').transformSync(text, { ...options, ...ownOptions });
    keep(file, code);
    return code;
  }
}

/**
 * Writes a temporary file and renames it, because other children read and write the cache at the same time. Without
 * write access, files are compiled each time.
 */
function keep(file, code) {
  const own = `${file}.${process.pid}`;
  try {
    mkdirSync(kept, { recursive: true });
    writeFileSync(own, code);
    renameSync(own, file);
  } catch {
    // The checkout may belong to another user.
  }
}

// Exits when the parent does, even if the test run was killed.
const parent = process.ppid;
setInterval(() => process.ppid !== parent && process.exit(1), 250).unref();
