// Runs one program on the last release and on today's code. All that it reads must be equal, except for the listed
// corrections.
import { isDeepStrictEqual } from 'node:util';
import { createTestDatabase } from '../../support/test-database';
import { useRelease } from '../support/release-process';
import { type CaseName, caseNames } from './cases.hosted';
import type { Readings } from './shop';

/** What was read on the release, and what is read today. */
type Differences = Record<string, [released: unknown, today: unknown]>;

/** When you move this to a newer release, empty the list below. */
const release = '1.5.0';

const behindMetric = (severity: string): string =>
  `deliveries_situation{kind="behind",severity="${severity}",harm="",channel="webhooks",handler="",sender=""}`;
const behindLine = 'acme: Acme is behind: N deliveries wait, the first has been due since <time>.';

/** The cases whose readings differ on purpose. */
const intended: Partial<Record<CaseName, Differences>> = {
  'ten requests that fill the pool of Prisma, and send emails': { 'all finish': [false, true] },
  // Operators tell emails without a group apart by their template.
  'what a test sees of queued emails': {
    'fields of the payloads': [
      ['data,group,toHash', 'data,group,toHash', 'data,group,toHash'],
      ['data,group,template,toHash', 'data,group,toHash', 'data,group,toHash'],
    ],
  },
  // Mail programs sort several reset links by their dates.
  'the Date of queued emails that have waited': { 'hours without the option date': [0, 2] },
  // A backlog that waits for a rate which the user has set is planned.
  'an endpoint with perSecond': {
    [behindMetric('warning')]: [true, undefined],
    [behindMetric('note')]: [undefined, true],
    findings: [['warning behind webhooks'], ['note behind webhooks']],
    'first line': [
      `${behindLine} It takes N per delivery.`,
      `${behindLine} It is sent as fast as its rate limit allows.`,
    ],
  },
  // A stored tenant that differs from the current one may stand for several customers. The log warns of it.
  "a batch handler whose tenant comes from the request's context": { calls: [1, 12] },
  'migrations beside an open transaction': { whileOpen: ['55P03', 'applied'] },
};

jest.setTimeout(600_000);
const starts = [useRelease(release), useRelease('today')];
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

it.each(caseNames)(`differs from ${release} only as intended for %s`, async (name) => {
  const [released, today] = await Promise.all(programs.map((program) => program.ask<Readings>(name)));

  const names = Object.keys({ ...released, ...today });
  const pairs = names.map((each) => [each, [released![each], today![each]]] as const);
  const differences = pairs.filter(([, [before, now]]) => !isDeepStrictEqual(before, now));

  expect(names).not.toEqual([]);
  expect(Object.fromEntries(differences)).toEqual(intended[name] ?? {});
});
