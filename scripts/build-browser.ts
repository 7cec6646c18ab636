// `npm run build:browser`: stores the scripts of browser/ as strings in the libraries that serve them.
//
// This command removes the types, and stores each page's script as a string in its library. A file beside the code
// would be missing in a bundled application, and `Function.prototype.toString` would return what a minifier or a
// coverage tool has made of the function.
//
// The files in `browser` can't import anything.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transformSync } from '@swc/core';

const root = join(__dirname, '..');

/** Each generated file, with the names of its sources in browser/. */
export const browserScripts: Readonly<Record<string, readonly string[]>> = {
  'libs/admin/src/dashboard/view/script.generated.ts': ['dashboard', 'copy-body'],
  'libs/webhook-portal/src/look/script.generated.ts': ['portal', 'copy-body'],
};

/** Compiles a source into a function that runs at once, so that its names don't become globals. */
function compile(name: string): string {
  const source = readFileSync(join(root, 'browser', `${name}.ts`), 'utf8');
  const { code } = transformSync(source, {
    swcrc: false,
    isModule: false,
    minify: true,
    jsc: { parser: { syntax: 'typescript' }, target: 'es2022' },
  });
  return `(()=>{'use strict';${code}})();\n`;
}

/** Returns the text of a generated file. */
export function generateModule(names: readonly string[]): string {
  const script = JSON.stringify(names.map(compile).join(''));
  return `// Written by \`npm run build:browser\` from the files in browser/. Don't edit it.\nexport const script: string = ${script};\n`;
}

if (require.main === module) {
  for (const [path, names] of Object.entries(browserScripts)) writeFileSync(join(root, path), generateModule(names));
}
