import { SchemaBehindError } from 'nest-deliveries';
import { currentVersion, migrationScript } from 'nest-deliveries/migrations';
import { Client } from 'pg';
import { migrationSteps } from '../../migrations/deliveries/steps';
import type { Release } from '../support/releases/checkout';
import { type Installation, installationOf } from './support/installation';
import { startShop } from './support/shop';
import { applyVersion3 } from './support/starting-points';

let old: Installation;
const open = async (release: Release) => (old = await installationOf(release)).database;
afterEach(() => old.close());

async function expectRefused(reason: string): Promise<void> {
  const starting = old.start();
  await expect(starting).rejects.toThrow(SchemaBehindError);
  await expect(starting).rejects.toThrow(`Schema "deliveries" ${reason}`);
  expect(await old.arrived()).toEqual([]);
}

async function expectRepaired(): Promise<void> {
  await (await startShop(old.database.url, { migrate: true })).module.close();
  await old.expectWhole();
}

const ofFirstRelease = (version: number): string =>
  `is at version ${version} of ${currentVersion}, and has the tables of release 0.1.0. Stop all processes of that release first.`;

it('refuses to start on the tables of 0.1.0, also with version 3', async () => {
  const database = await open('0.1.0');
  await expectRefused(ofFirstRelease(2));
  await applyVersion3(database);
  await expectRefused(ofFirstRelease(3));
});

it('refuses to start on the tables of 1.0.0-rc.1', async () => {
  await open('1.0.0-rc.1');
  await expectRefused(`is at version 3 of ${currentVersion}. Set the option migrate: true`);
});

it('refuses to start on the tables of 1.3.0', async () => {
  await open('1.3.0');
  await expectRefused(`is at version 43 of ${currentVersion}. Set the option migrate: true`);
});

it('refuses tables of 0.1.0 that are recorded as upgraded, and upgrades them', async () => {
  const database = await open('0.1.0');
  await applyVersion3(database);
  await database.query(`INSERT INTO deliveries.schema_migrations VALUES (4, 'Failed')`);
  await expectRefused(ofFirstRelease(3));
  await expectRepaired();
});

it('refuses a schema in which a version was left out, and applies that version', async () => {
  const database = await open('0.1.0');
  for (const statement of migrationSteps[3]!.up('"deliveries"')) await database.query(statement);
  await database.query(`INSERT INTO deliveries.schema_migrations VALUES (4, 'By hand')`);
  await expectRefused(`is at version 2 of ${currentVersion}.`);
  await expectRepaired();
});

it('stops a script for version 3 on a schema at version 2', async () => {
  const database = await open('0.1.0');
  await expect(database.query(migrationScript('deliveries', 3))).rejects.toThrow(
    'This script is for version 3, but schema "deliveries" is at version 2. Print it again with --from 2.',
  );
});

it('accepts a schema of a later release', async () => {
  const database = await open('1.0.0-rc.1');
  await database.query(migrationScript('deliveries', 3));
  await database.query(`INSERT INTO deliveries.schema_migrations VALUES (${currentVersion + 1}, 'Later')`);
  await old.start({ migrate: true });
  await old.expectDrained();
});

it('applies version 4 to the tables of 1.0.0-rc.1 without locking any of them', async () => {
  const database = await open('1.0.0-rc.1');
  const other = new Client(database.url);
  await other.connect();
  try {
    await other.query(
      `BEGIN; LOCK ${Object.keys(old.fixture.rows)
        .map((table) => `deliveries.${table}`)
        .join()}`,
    );
    await database.query(`SET lock_timeout = '1s'`);
    await expect(database.query(migrationSteps[3]!.up('"deliveries"').join(';'))).resolves.not.toThrow();
  } finally {
    await other.end();
  }
});
