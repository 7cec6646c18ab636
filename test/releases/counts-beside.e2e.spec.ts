// 1.6.0 counted the backlog separately for each gauge and check, so it is an independent source of the right numbers.
import { isDeepStrictEqual } from 'node:util';
import type { Situation } from 'nest-deliveries';
import { useApp } from '../support/fixture';
import { firstInCi } from '../support/long-run';
import { stopAutovacuum } from '../support/test-database';
import { start } from './support/counts.hosted';
import { fillRandomQueue } from './support/random-queue';
import { useRelease } from '../support/releases/release-process';

const { database, onCleanup } = useApp({ database: 'shared' });
const startOld = useRelease('1.6.0');
const now = new Date();
let old: Awaited<ReturnType<typeof startOld>>;
let today: Awaited<ReturnType<typeof start>>;

/** Reports a live worker, so that not every finding is about missing workers. */
const addWorkerSql = `
  INSERT INTO deliveries.delivery_processes
  SELECT worker.*
    FROM (SELECT * FROM deliveries.delivery_processes LIMIT 1) p,
         jsonb_populate_record(NULL::deliveries.delivery_processes, to_jsonb(p) || jsonb_build_object(
           'id', gen_random_uuid(),
           'channels', '{handlers,email.handlers,parcels}',
           'handlers', (SELECT jsonb_agg(h || '{"runs": true}') FROM jsonb_array_elements(p.handlers) h))) worker`;

beforeAll(async () => {
  // Another plan for the second reading could change the order of equal findings.
  await database.query(stopAutovacuum);
  // The database's clock stands still, so that ages are equal too.
  for (const clock of ['now', 'statement_timestamp', 'clock_timestamp']) {
    await database.query(`
      ALTER FUNCTION pg_catalog.${clock}() RENAME TO real_${clock};
      CREATE FUNCTION pg_catalog.${clock}() RETURNS timestamptz STABLE RETURN '${now.toISOString()}'::timestamptz`);
  }
  old = await startOld('counts.hosted.ts', [database.url]);
  onCleanup(old.stop);
  today = await start(['today', database.url]);
  onCleanup(today.stop);
  await database.query(addWorkerSql);
  // Another application has two email handlers.
  await database.query(`
    INSERT INTO deliveries.delivery_handlers
    SELECT email.*
      FROM (SELECT * FROM deliveries.delivery_handlers WHERE name = 'crm') h, unnest('{receipt,reset}'::text[]) handler,
           jsonb_populate_record(NULL::deliveries.delivery_handlers, to_jsonb(h) || jsonb_build_object(
             'channel', 'email.handlers', 'name', handler, 'destination', handler || ' (order_paid)')) email`);
});

/** What differs between any two processes, the columns that only steer the reading or the order, and a newer field. */
const ignoredKeys =
  /^(deliveries_oldest_transaction.*|isLarge|hasOrdered|hasPending|nextLaneCheck|failedJustNow|isCatchingUp|medianDeliveryMs)$/;

function parse(answer: string) {
  const said = JSON.parse(answer, (key, value) => (ignoredKeys.test(key) ? undefined : value));
  // These rows come in the order of the query plan.
  const nameOf = ({ channel, key, lane }: Record<string, string>): string => `${channel} ${key ?? lane}`;
  for (const list of ['waiting', 'lagging']) {
    said.facts[list] = Object.fromEntries(said.facts[list].map((row: Record<string, string>) => [nameOf(row), row]));
  }
  // 1.6.0 didn't read these for the first line. `admin/incidents` compares the retries with a receiver's record.
  const { retries: _retries, cancelledEmails, ...facts } = said.facts;
  const withoutMailer = cancelledEmails?.find(({ error }: Record<string, string>) => error === 'no_mailer');
  return { ...said, facts: { emailsWithoutMailer: withoutMailer?.count ?? 0, ...facts } };
}

/**
 * Lists the findings in a fixed order. 1.6.0 didn't rank what has ended last, and its advice didn't explain the errors
 * of emails.
 */
const findingsOf = (situation: Situation): string[] =>
  [situation, ...situation.further]
    .map(({ further: _further, isOver: _isOver, advice, ...finding }) => {
      const isAboutEmail = finding.channel === 'email.handlers' && finding.error !== null;
      return JSON.stringify(
        Object.entries({ ...finding, advice: isAboutEmail || advice }).toSorted(([a], [b]) => a.localeCompare(b)),
      );
    })
    .toSorted();

const seeds = Array.from({ length: 60 }, (_, n) => n + 1);

it.each(firstInCi(seeds, 3))('metrics, readiness and the first line equal those of 1.6.0, seed %i', async (seed) => {
  await fillRandomQueue(database, seed, now);
  const expected = parse(await old.ask<string>('all'));
  expect(expected.metrics).toMatchObject({ deliveries_checks_omitted: 0 });
  const { situation, line, ...numbers } = parse(await today.answer());
  const { situation: expectedSituation, line: expectedLine, ...expectedNumbers } = expected;
  expect(numbers).toEqual(expectedNumbers);
  expect(findingsOf(situation)).toEqual(findingsOf(expectedSituation));
  const hasSameHeadline = isDeepStrictEqual({ ...situation, further: [] }, { ...expectedSituation, further: [] });
  expect(hasSameHeadline ? line : expectedLine).toEqual(expectedLine);
});
