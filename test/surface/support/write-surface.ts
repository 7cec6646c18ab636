// `npm run surface` updates the report. `--out <folder>` writes it elsewhere, and `--release <version>` reads a release from git.
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { checkout, type Release, releases } from '../../support/releases/checkout';
import { readSurface } from './read-surface';
import { reportFolder, root } from './report';

const text = { type: 'string' } as const;
const { out = reportFolder, release } = parseArgs({ options: { out: text, release: text } }).values;

function sourceOf(version: string | undefined): string {
  if (version === undefined) return root;
  if (Object.hasOwn(releases, version)) return checkout(version as Release);
  throw new Error(`There is no release ${version}. Add its commit to test/support/releases/checkout.ts.`);
}

mkdirSync(out, { recursive: true });
for (const [name, content] of readSurface(sourceOf(release))) writeFileSync(join(out, name), content);
