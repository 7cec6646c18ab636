// The first half of `npm run schema`: stores the files of migrations/functions as strings in a module, because a bundled
// application can't read files at run time.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';

const folder = join(__dirname, '../migrations/functions');

export const generatedFile = join(__dirname, '../migrations/deliveries/functions.generated.ts');

/** Returns the text of the generated file. Blank lines let Git merge changes of different functions. */
export function generateModule(): string {
  const entries = readdirSync(folder)
    .filter((file) => file.endsWith('.sql'))
    .toSorted()
    .map((file) => `  ${basename(file, '.sql')}: ${JSON.stringify(readFileSync(join(folder, file), 'utf8'))},\n`);
  const header = "// Written by `npm run schema` from the files in migrations/functions. Don't edit it.";
  return `${header}\nexport const functionFiles: Readonly<Record<string, string>> = {\n${entries.join('\n')}};\n`;
}

if (require.main === module) writeFileSync(generatedFile, generateModule());
