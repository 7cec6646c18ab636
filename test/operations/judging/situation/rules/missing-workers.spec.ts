import type { RunnerFacts } from '../../../../../libs/operations/src/judging/situation/facts/facts';
import type { Mismatch } from '../../../../../libs/queue/src';
import { channel, type Facts, headlines, line, minutesAgo, pause, plan, type Row, waiting } from './facts';

const ofCrm = { channel: 'handlers', handler: 'crm' };
const channels = [channel({ channel: 'handlers', overdue: 300_000, isSending: false })];
const abandoned = (work = {}): Facts => ({ channels, waiting: [waiting({ isActive: false, ...work })] });
const unattended = ['critical: No worker has run the handler crm since 11:55'];
const stoppedChannel = ['critical: No worker has run a handler since 11:55'];

it.each<Row>([
  ['has been due for a minute', abandoned({ dueSince: minutesAgo(1) }), stoppedChannel],
  ['has been due for longer', abandoned({ dueSince: minutesAgo(1.01) }), unattended],
  [
    'is in a channel that is a minute overdue',
    { ...abandoned(), channels: [{ ...channels[0]!, overdue: 60_000 }] },
    ['critical: No worker has run a handler since 11:59'],
  ],
  ['has had an attempt lately', abandoned({ isActive: true }), stoppedChannel],
  ['has a rate limit', abandoned({ plan: plan({ perSecond: 1 }) }), unattended],
  ['has a globalConcurrency', abandoned({ plan: plan({ globalConcurrency: 2 }) }), unattended],
  [
    'is paused',
    { ...abandoned(), pauses: [pause({ lane: null })] },
    ['note: All handlers have been paused since 11:55 by ada'],
  ],
])('decides whether no worker runs a handler that %s', (_, facts, expected) => {
  expect(headlines(facts)).toEqual(expected);
});

it.each<[RunnerFacts['state'], RegExp]>([
  ['stopped', /wait\. Its last worker, shop on host1, was shut down\. Start it again\./],
  ['silent', /was killed, hangs or has lost the database/],
  ['drained', /has not drained for an hour/],
  ['replaced', /Newer processes of shop lack it\. If it was removed or renamed/],
])('gives advice for a handler whose last worker is %s', (state, advice) => {
  expect(line({ ...abandoned(), runners: [{ ...ofCrm, application: 'shop', host: 'host1', state }] })).toMatch(advice);
});

it.each(['stopped', 'silent'] as const)('names the channel that the option run of a %s worker needs', (state) => {
  const ofEmails = { channel: 'email.handlers', handler: 'email-queue' };
  const facts = {
    channels: [{ ...channels[0]!, channel: ofEmails.channel }],
    waiting: [waiting({ ...ofEmails, isActive: false })],
    runners: [{ ...ofEmails, application: 'shop', host: 'host1', state }],
  };
  expect(line(facts)).toContain('If it has already restarted, check that its option run includes email.handlers,');
});

it.each<[Mismatch['kind'], string]>([
  ['missed_events', 'warning: crm misses events'],
  ['renamed_handler', 'warning: crm seems renamed to sync'],
  ['shared_tables', 'warning: Two environments share these tables'],
])('warns of processes that disagree: %s', (kind, headline) => {
  const texts = { key: kind, problem: 'A problem.', action: 'Solve it.', successors: ['sync'] };
  expect(headlines({ mismatches: [{ ...ofCrm, ...texts, kind, since: minutesAgo(5) }] })).toEqual([headline]);
});
