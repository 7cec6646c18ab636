// `npm run build:browser`: stores the scripts of browser/ as strings in the code that serves them.
//
// This command bundles each site's script, and stores it as a string in the code. A file beside the code
// would be missing in a bundled application, and `Function.prototype.toString` would return what a minifier or a
// coverage tool has made of the function.
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { buildSync } from 'esbuild';

const root = join(__dirname, '..');

/** Each generated file, with the name of its source in browser/. */
export const browserScripts: Readonly<Record<string, string>> = {
  'libs/admin/src/dashboard/view/script.generated.ts': 'dashboard',
  'libs/webhook-portal/src/look/script.generated.ts': 'portal',
  'src/pages/script.generated.ts': 'shop',
};

/** Returns the text of a generated file. Its script is a function that runs at once, so its names aren't globals. */
export function generateModule(name: string): string {
  const { outputFiles } = buildSync({
    entryPoints: [join(root, 'browser', `${name}.ts`)],
    bundle: true,
    format: 'iife',
    target: 'es2022',
    minify: true,
    write: false,
  });
  const script = JSON.stringify(outputFiles.map(({ text }) => text).join(''));
  return `// Written by \`npm run build:browser\` from the files in browser/. Don't edit it.\nexport const script: string = ${script};\n`;
}

if (require.main === module) {
  for (const [path, name] of Object.entries(browserScripts)) writeFileSync(join(root, path), generateModule(name));
}
