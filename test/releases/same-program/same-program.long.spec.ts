// Runs one program on the last release and on today's code. All that it reads must be equal, except for the listed
// corrections.
import { isDeepStrictEqual } from 'node:util';
import { createTestDatabase } from '../../support/test-database';
import { useRelease } from '../../support/releases/release-process';
import { lastRelease } from '../../support/releases/checkout';
import { type CaseName, caseNames } from './cases.hosted';
import type { Readings } from './shop';

/** What was read on the release, and what is read today. */
type Differences = Record<string, [released: unknown, today: unknown]>;

/** The cases whose readings differ on purpose. Empty this list when you add a release. */
const intended: Partial<Record<CaseName, Differences>> = {};

jest.setTimeout(600_000);
const starts = [useRelease(lastRelease), useRelease('today')];
const databases: Awaited<ReturnType<typeof createTestDatabase>>[] = [];
let programs: { ask<Answer>(name: CaseName): Promise<Answer> }[];

beforeAll(async () => {
  programs = await Promise.all(
    starts.map(async (start) => {
      const database = await createTestDatabase({ empty: true });
      databases.push(database);
      return start('../same-program/cases.hosted.ts', [database.url]);
    }),
  );
});
afterAll(() => Promise.all(databases.map((database) => database.drop())));

it.each(caseNames)(`differs from ${lastRelease} only as intended for %s`, async (name) => {
  const [released, today] = await Promise.all(programs.map((program) => program.ask<Readings>(name)));

  const names = Object.keys({ ...released, ...today });
  const pairs = names.map((each) => [each, [released![each], today![each]]] as const);
  const differences = pairs.filter(([, [before, now]]) => !isDeepStrictEqual(before, now));

  expect(names).not.toEqual([]);
  expect(Object.fromEntries(differences)).toEqual(intended[name] ?? {});
});
