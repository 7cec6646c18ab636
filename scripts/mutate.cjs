// Applies the changes of the mutants in test/race-mutants.mjs, and finds mutants that no longer fit the code.
const { existsSync, readFileSync } = require('node:fs');
const path = require('node:path');

/** @typedef {{ rule: string; file: string; test: string; changes: [text: string, replacement: string][] }} Mutant */

/**
 * Returns the source with each text replaced. A space in a text matches any white space.
 *
 * @param {string} source
 * @param {Mutant['changes']} changes
 * @throws Error if the source lacks a text
 */
function mutate(source, changes) {
  let changed = source;
  for (const [text, replacement] of changes) {
    const words = text.split(' ').map((word) => word.replaceAll(/[.*+?^${}()|[\]\\]/g, String.raw`\$&`));
    const pattern = new RegExp(words.join(String.raw`\s+`), 'g');
    if (!pattern.test(changed)) throw new Error(`no longer contains ${text}`);
    changed = changed.replaceAll(pattern, () => replacement);
  }
  return changed;
}

/**
 * Returns a line for each file, text or test that a mutant names and that is gone.
 *
 * @param {Mutant[]} mutants
 * @param {string} root
 */
function findStaleMutants(mutants, root) {
  const problems = [];
  for (const { rule, file, test, changes } of mutants) {
    for (const name of [file, test]) {
      if (!existsSync(path.join(root, name))) problems.push(`"${rule}": ${name} doesn't exist`);
    }
    if (test.endsWith('.long.spec.ts')) problems.push(`"${rule}": ${test} is a long test, which mutants don't run`);
    if (!existsSync(path.join(root, file))) continue;
    try {
      mutate(readFileSync(path.join(root, file), 'utf8'), changes);
    } catch (error) {
      problems.push(`"${rule}": ${file} ${error.message}`);
    }
  }
  return problems;
}

module.exports = { findStaleMutants, mutate };
