import { type Facts, headlines, line, minutesAgo, pause, type Row, situation, waiting } from './facts';

const crashed = (handler: string, crashes: number, changes = {}) =>
  waiting({ handler, key: handler, crashes, crashedAt: minutesAgo(1), ...changes });
const suspects = (names: string) => [`critical: Workers keep crashing while they run ${names}`];
const culprit = ['critical: crm crashes its process'];

it.each<Row<NonNullable<Facts['waiting']>>>([
  ['one crash', [crashed('crm', 1)], []],
  ['two crashes', [crashed('crm', 2), crashed('pdf', 1)], suspects('crm and pdf')],
  ['three crashes', [crashed('crm', 3)], suspects('crm')],
  ['four crashes beside three', [crashed('pdf', 3), crashed('crm', 4)], culprit],
  ['five crashes beside four', [crashed('pdf', 4), crashed('crm', 5)], suspects('crm and pdf')],
  [
    'a neighbour that has succeeded after a crash',
    [crashed('pdf', 5, { hasSurvived: true }), crashed('crm', 4)],
    culprit,
  ],
  ['crashes until just now', [crashed('crm', 4, { crashedAt: minutesAgo(2.9) })], culprit],
  ['crashes until three minutes ago', [crashed('crm', 4, { crashedAt: minutesAgo(3) })], []],
  ['an old crash without a takeover', [crashed('crm', 4, { crashedAt: minutesAgo(3), isInterrupted: true })], culprit],
])('blames a handler only if it stands out: %s', (_, works, expected) => {
  expect(headlines({ waiting: works })).toEqual(expected);
});

it('reports a single crash if processes keep dying, and mentions missing shutdown hooks', () => {
  const facts = { waiting: [crashed('crm', 1)], areProcessesDying: true };
  expect(headlines(facts)).toEqual(suspects('crm'));
  expect(line({ ...facts, withoutHooks: facts.waiting })).toMatch(/were restarted, or crashed.*enableShutdownHooks/);
});

it.each([
  [2, false],
  [2.01, true],
])('a crash a minute ago counts after a suspect’s pause %d minutes ago: %s', (minutes, counts) => {
  const pauses = [pause({ lane: 'pdf', since: minutesAgo(minutes) })];
  expect(situation({ waiting: [crashed('pdf', 4), crashed('crm', 4)], pauses }).error === 'crashed').toBe(counts);
});

it('reports a loop until one of its handlers is paused', () => {
  const loops = [{ handlers: ['sync', 'crm'], type: 'order_paid' }] as const;
  expect(headlines({ loops })).toEqual(['warning: sync and crm keep triggering each other']);
  expect(headlines({ loops, pauses: [pause()] })).toEqual(['note: crm has been paused since 11:55 by ada']);
});
