import { activeFirst, eitherDayText, lastHourText, timingTexts } from '../../../libs/operations/src';
import { troubleFirst, withHealth } from '../../../libs/operations/src/judging/handlers/handler-health';
import { scheduleText } from '../../../libs/operations/src/judging/handlers/handler-text';
import { pause, situation } from './situation/rules/facts';

const idle = { name: 'crm', channel: 'handlers', application: 'shop', hasWorker: true, pauses: [], lastHour: [] };
const noDeliveries = { running: 0, due: 0, retrying: 0, failed: 0 };
const warning = { severity: 'warning', kind: 'stuck', handler: 'crm' };
const critical = { severity: 'critical', kind: 'not_sending' };

/** Returns the handler's row in the table, if the first line has this finding about its channel. */
const row = (changes: object, finding: object = {}) =>
  withHealth({ ...idle, ...noDeliveries, ...changes } as never, { ...situation({}), channel: 'handlers', ...finding });

it.each<[string, object, object]>([
  ['ok: Idle', { lastHour: [{ succeeded: 0, failed: 1 }] }, {}],
  ['ok: Healthy', { lastHour: [{ succeeded: 1, failed: 0 }] }, {}],
  ['ok: Off', { schedule: { off: true } }, {}],
  ['ok: Waiting', { due: 1, application: null, hasWorker: false }, {}],
  ['ok: Running', { running: 1, due: 1, hasWorker: false }, {}],
  ['ok: No worker', { hasWorker: false }, {}],
  ['note: No worker', { hasWorker: false, due: 1 }, {}],
  ['note: On hold', { pauses: [pause({ reason: 'retry_after' })], running: 1 }, {}],
  ['note: Retrying', { retrying: 1 }, { ...warning, severity: 'note' }],
  ['note: Gave up', { failed: 1 }, {}],
  ['warning: Gave up', { failed: 1, retrying: 1 }, { ...warning, harm: 'lost' }],
  ['warning: Failing', { failed: 1, retrying: 1 }, warning],
  ['warning: Behind', { retrying: 1 }, { ...warning, kind: 'behind' }],
  ['warning: Failing', { retrying: 1 }, { ...warning, kind: 'behind', error: '503' }],
  ['warning: Retrying', { retrying: 1 }, { ...warning, kind: 'answers_again' }],
  ['warning: Failing', { retrying: 1 }, warning],
  ['warning: Warning', {}, warning],
  ['warning: Behind', {}, { ...warning, kind: 'behind' }],
  ['warning: Late', {}, { ...warning, harm: 'late' }],
  ['warning: Skipped', {}, { ...warning, harm: 'late', error: 'tick_skipped' }],
  ['critical: No worker', { failed: 1 }, critical],
  ['critical: Crashes', {}, { ...critical, error: 'crashed' }],
  ['critical: Paused', { pauses: [pause()] }, critical],
  ['ok: Idle', {}, { ...warning, handler: 'pdf' }],
  ['ok: Idle', {}, { ...warning, handler: null }],
  ['ok: Idle', {}, { ...critical, kind: 'sender_fails' }],
])('labels a handler "%s" if it has %j and the finding %j', (expected, changes, finding) => {
  const { severity, label } = row(changes, finding);
  expect(`${severity}: ${label}`).toBe(expected);
});

it('lists handlers in trouble first and those without a worker last, and the others by name or activity', () => {
  const changes = { a: { hasWorker: false }, c: { due: 1 }, b: {}, d: { failed: 1 } };
  const sorted = Object.entries(changes)
    .map(([name, counts]) => row({ name, ...counts }))
    .toSorted(troubleFirst);
  expect([sorted, activeFirst(sorted)].map((rows) => rows.map(({ name }) => name).join(''))).toEqual(['dbca', 'dcba']);
});

it.each([
  [true, ['1-7 * MON', '13 * 5', '*/2 * 1-5', '1-30 * 1-6']],
  [
    false,
    ['* * MON', '1-31 * 1', '*/1 * 1', '1 * *', '1 * */1', '1 * 0-6', '1 * 0-7', '1 * SUN-SAT', '1 * 1-7', '1 * mon-7'],
  ],
])('points out that either the day or the weekday starts a schedule: %s for %j', (isEither, days) => {
  expect(days.filter((fields) => Boolean(eitherDayText(`0 6 ${fields}`)) !== isEither)).toEqual([]);
});

it.each([
  ['5 6 * * *', 'daily at 06:05 UTC'],
  ['00 30 18 * * *', 'daily at 18:30 UTC'],
  ['10 5 6 * * *', 'cron 10 5 6 * * * (UTC)'],
  ['5 6 * * 1', 'cron 5 6 * * 1 (UTC)'],
])('shows the schedule %s as %s', (expression, text) => {
  expect(scheduleText({ expression, timeZone: 'UTC' } as never)).toBe(text);
});

it.each([
  [{ delay: 86_400_000, perSecond: 1 }, 'after 1 d, at most 1/s'],
  [{ delay: 129_600_000, perSecond: 0.999 }, 'after 36 h, at most 59.94/min'],
  [{ delay: 5_400_000, perSecond: 1 / 60 }, 'after 90 min, at most 1/min'],
  [{ delay: 90_000, perSecond: 1 / 70 }, 'after 90 s, at most 51.43/h'],
  [{ delay: 1_500, globalConcurrency: 2 }, 'after 1500 ms, at most 2 at once'],
])('shows the settings %j in their largest exact unit', (settings, text) => {
  expect(timingTexts(row({ settings })).join(', ')).toBe(text);
});

it('counts failed attempts among the runs of the last hour', () => {
  const texts = [0, 1].map((failed) => lastHourText(row({ lastHour: [{ succeeded: 2 * failed, failed }] })));
  expect(texts).toEqual([undefined, '1 of 3 runs failed']);
});
