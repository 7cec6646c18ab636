// Writes a fixture: fills an empty database through a release's own code, and saves its schema and rows.
// DATABASE_URL=… node --require ./scripts/ts-hook.cjs test/releases/make-fixture.ts <release or small fixture>
import { releases, spawnRelease } from '../support/releases/checkout';
import { smallFixtures } from './old-rows/fixtures';
import { type FixtureName, releaseOf } from './support/fixture';

const names = Object.keys({ ...releases, ...smallFixtures });
const name = process.argv[2] as FixtureName;
if (!names.includes(name) || !process.env.DATABASE_URL) {
  throw new Error(`Set DATABASE_URL to an empty database, and pass one of ${names.join(', ')}.`);
}
const file = `test/releases/${name in releases ? 'support' : 'old-rows'}/fill.child.ts`;
spawnRelease(releaseOf(name), file, { args: [name], stdio: 'inherit' }).on('exit', (code) => process.exit(code ?? 1));
