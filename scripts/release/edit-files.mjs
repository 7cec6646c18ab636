import { readFileSync, writeFileSync } from 'node:fs';

export function fail(message) {
  console.error(message);
  process.exit(1);
}

/**
 * Replaces the first match of each edit's `pattern` in its `file` by its `text`. If a pattern doesn't match, it changes
 * no file and ends the process.
 */
export function editFiles(edits) {
  const contents = new Map();
  for (const { file, pattern, text } of edits) {
    const content = contents.get(file) ?? readFileSync(file, 'utf8');
    if (content.search(pattern) < 0) {
      fail(`Nothing was changed, because ${file} has no passage that matches ${pattern}.`);
    }
    contents.set(file, content.replace(pattern, text));
  }
  for (const [file, content] of contents) writeFileSync(file, content);
  console.log(`Changed ${[...contents.keys()].join(', ')}.`);
}
