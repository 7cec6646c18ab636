// Joins the compiled files of each library into its bundle.js, because Node needs longer to find and read hundreds of
// files than to run them. Only the paths in `require` change. A general bundler would also rename classes, whose names
// are injection tokens and error codes, and would drop the comments.
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join, relative, sep } from 'node:path';

const bundleName = 'bundle.js';
const relativeRequirePattern = /\brequire\(["'](\.[^"']*)["']\)/g;

const bundleHead = `"use strict";
// The compiled files of one library. As in Node, each file has its own scope, and runs when it is first loaded.
const bundledFiles = new Map();
const loadedFiles = new Map();
function loadBundled(name) {
    if (loadedFiles.has(name)) return loadedFiles.get(name).exports;
    const file = { exports: {} };
    bundledFiles.get(name)(file.exports, file);
    loadedFiles.set(name, file);
    return file.exports;
}
exports.loadBundled = loadBundled;
`;

/**
 * Replaces the scripts in each folder with a bundle. The scripts must not import each other in a circle, which the
 * linter checks.
 *
 * @param {string[]} folders the compiled libraries
 * @param {string[]} entryPoints the scripts that are loaded by their paths. They remain files, since Node reads the
 *   named exports for ES modules from their text.
 */
export function bundleLibraries(folders, entryPoints) {
  const libraries = folders.map((folder) => ({
    bundle: join(folder, bundleName),
    scripts: scriptsIn(folder).filter((script) => !entryPoints.includes(script)),
  }));
  const bundleByScript = new Map(libraries.flatMap(({ bundle, scripts }) => scripts.map((script) => [script, bundle])));

  for (const { bundle, scripts } of libraries) {
    // The parentheses make V8 compile a function at once, instead of parsing it twice.
    const sections = scripts.map(
      (script) =>
        `bundledFiles.set("${pathFrom(bundle, script)}", (function (exports, module) {\n` +
        `${redirectRequires(script, bundleByScript)}\n}));\n`,
    );
    writeFileSync(bundle, [bundleHead, ...sections].join('\n'), { flag: 'wx' });
  }
  for (const script of entryPoints) writeFileSync(script, redirectRequires(script, bundleByScript));
  for (const script of bundleByScript.keys()) rmSync(script);
}

/** @param {string} folder */
function scriptsIn(folder) {
  const names = readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.endsWith('.js'));
  return names.toSorted().map((name) => join(folder, name));
}

/**
 * Returns the code of a script, in which each relative `require` leads to the new place of its file.
 *
 * @param {string} script
 * @param {Map<string, string>} bundleByScript
 */
function redirectRequires(script, bundleByScript) {
  const place = bundleByScript.get(script) ?? script;
  return readFileSync(script, 'utf8').replace(relativeRequirePattern, (_, request) => {
    const target = createRequire(script).resolve(request);
    const bundle = bundleByScript.get(target);
    if (bundle === undefined) return `require("${pathFrom(place, target)}")`;
    const load = `loadBundled("${pathFrom(bundle, target)}")`;
    return bundle === place ? load : `require("${pathFrom(place, bundle)}").${load}`;
  });
}

/**
 * Returns the relative path by which one file requires another.
 *
 * @param {string} file
 * @param {string} target
 */
function pathFrom(file, target) {
  const path = relative(dirname(file), target).replaceAll(sep, '/');
  return path.startsWith('../') ? path : `./${path}`;
}
