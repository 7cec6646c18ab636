// Preloaded in the child processes of tests, it keeps V8's bytecode of CommonJS modules. Each child loads more than a thousand of them.
const { hash } = require('node:crypto');
const { mkdirSync, readFileSync, renameSync, writeFileSync } = require('node:fs');
const Module = require('node:module');
const path = require('node:path');
const { cachedDataVersionTag } = require('node:v8');
const { Script } = require('node:vm');
// V8's flags are part of the version tag below.
require('./optimize-late.cjs');

const folder = path.join(
  __dirname,
  '../../node_modules/.cache/nest-deliveries-bytecode',
  String(cachedDataVersionTag()),
);

/**
 * Only Node's own loader can run ES modules, `import()` and a `#!` line, and find source maps. While it runs the main
 * module, it also remembers which files exist.
 */
const needsNode = ({ id }, source, format) =>
  id === '.' ||
  format === 'module' ||
  process.sourceMapsEnabled ||
  source.startsWith('#!') ||
  source.includes('import(');

function read(file) {
  try {
    return readFileSync(file);
  } catch {
    return undefined;
  }
}

/** Other children read the file at the same time, so it appears at once. */
function keep(file, data) {
  try {
    mkdirSync(folder, { recursive: true });
    writeFileSync(`${file}.${process.pid}`, data);
    renameSync(`${file}.${process.pid}`, file);
  } catch {
    // The checkout may belong to another user.
  }
}

// oxlint-disable no-underscore-dangle, typescript/unbound-method -- Node's names for the replaceable hooks of require()
function requireOf(module) {
  const resolve = (request, options) => Module._resolveFilename(request, module, false, options);
  resolve.paths = (request) => Module._resolveLookupPaths(request, module);
  const shared = { main: process.mainModule, extensions: Module._extensions, cache: Module._cache };
  return Object.assign((request) => module.require(request), { resolve, ...shared });
}

const { _compile: compileWithNode } = Module.prototype;

function compile(source, filename, format) {
  if (needsNode(this, source, format)) return compileWithNode.call(this, source, filename, format);
  const file = path.join(folder, hash('sha1', filename + source));
  const cachedData = read(file);
  let script;
  try {
    script = new Script(`(function (exports, require, module, __filename, __dirname) {\n${source}\n})`, {
      filename,
      lineOffset: -1,
      cachedData,
    });
  } catch {
    // It may be an ES module in a package that declares no type.
    return compileWithNode.call(this, source, filename, format);
  }
  const result = script
    .runInThisContext()
    .call(this.exports, this.exports, requireOf(this), this, filename, path.dirname(filename));
  // By now it includes the functions that loading has called.
  if (!cachedData) keep(file, script.createCachedData());
  return result;
}

// Node does this itself from version 22.8 on.
if (Module.enableCompileCache) Module.enableCompileCache(folder);
else Module.prototype._compile = compile;
