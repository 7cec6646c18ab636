// `npm run release:version -- <version>`: writes the version into every file that has it.
import { editFiles, fail } from './edit-files.mjs';

const version = process.argv[2]?.replace(/^v/, '') ?? '';
if (!/^\d+\.\d+\.\d+(-[\da-z.]+)?$/.test(version)) {
  fail(`Pass a version such as 1.2.3 or 1.2.3-rc.1, got "${version}".`);
}

const ownVersion = /(?<="name": "nest-deliveries",\s+"version": ")[^"]+/g;
const dependency = /(?<="nest-deliveries": "\^)[^"]+/;
const patternsByFile = {
  'package.json': ownVersion,
  'package-lock.json': ownVersion,
  'libs/options/src/versions.ts': /(?<=libraryVersion = ')[^']+/,
  'examples/shop-prisma/package.json': dependency,
  'examples/shop-typeorm/package.json': dependency,
};
editFiles(Object.entries(patternsByFile).map(([file, pattern]) => ({ file, pattern, text: version })));
