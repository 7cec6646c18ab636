import { pausedObstacle } from '../../../../../libs/operations/src/judging/situation/facts/queue-watch';
import { type Changes, crm, failing, headlines, line, minutesAgo, pause, type Row, situation } from './facts';

const ofChannel = { channel: 'webhooks', lane: null, actor: null, reason: 'key_revoked' };
const ofAll = { channel: '*', lane: null };

it.each<Row<Changes<typeof pause>>>([
  ['a handler', { until: minutesAgo(-60) }, ['note: crm has been paused since 11:55 by ada, until 13:00']],
  ['everything', ofAll, ['critical: Nothing is sent: everything has been paused since 11:55 by ada']],
  ['a channel by itself', ofChannel, ['critical: webhooks has been paused since 11:55']],
  ['a receiver that asked to wait', { reason: 'retry_after' }, []],
])('ranks the pause of %s', (_, changes, expected) => {
  expect(headlines({ pauses: [pause(changes)] })).toEqual(expected);
});

it.each([
  ['copied_database', 'This database is a copy, such as a restored dump.'],
  ['paused_at_start', 'The option paused is on.'],
])('explains the reason %s, and advises care', (reason, text) => {
  expect(line({ pauses: [pause({ ...ofAll, reason })] })).toContain(`${text} 0 deliveries wait. Resume only if`);
});

it('attributes a pause of everything to an operator if it has no actor', () => {
  const [, { problem }] = pausedObstacle({ channel: '*', reason: 'operator', actor: null });
  expect(problem).toBe('Nothing is sent: all channels are paused by an operator.');
});

it('gives channels that have paused themselves for the same problem one line', () => {
  const pauses = ['webhooks', 'handlers'].map((channel) => pause({ ...ofChannel, channel }));
  const ownPauses = pauses.map((paused) => ({ ...paused, problem: 'The key is revoked.', advice: 'Renew it.' }));
  expect(headlines({ pauses, ownPauses })).toEqual(['critical: The key is revoked']);
});

it('offers to try a paused receiver only if it fails', () => {
  const actions = [[], [failing(crm)]].map((down) => situation({ pauses: [pause()], failing: down }).actions);
  expect(actions).toEqual([
    ['resume', 'see'],
    ['send_one', 'resume'],
  ]);
});

it('ends the pause of everything with the last of its pauses', () => {
  const endOf = (...ends: (Date | null)[]) =>
    situation({ pauses: ends.map((until) => pause({ ...ofAll, until })) }).until;
  expect([endOf(minutesAgo(-1), minutesAgo(-2)), endOf(minutesAgo(-1), null)]).toEqual([minutesAgo(-2), null]);
});
