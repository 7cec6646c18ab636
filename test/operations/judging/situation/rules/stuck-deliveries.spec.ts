import { StuckReceivers } from '../../../../../libs/operations/src/judging/situation/facts/stuck-receivers';
import {
  type Changes,
  crm,
  dayMinutes,
  forReceivers,
  headlines,
  minutesAgo,
  type Row,
  situation,
  stuck,
} from './facts';

const sharedNote = (receivers: string): string => `note: Some deliveries keep failing at ${receivers} of webhooks`;
const dayOld = { since: minutesAgo(dayMinutes) };

it.each<Row<Changes<typeof stuck>>>([
  ['two are rejected', {}, ['warning: acme keeps failing with 422']],
  ['three are rejected', { waiting: 3, title: 'order.paid' }, ['warning: acme has rejected order.paid with 422']],
  ['their errors differ', { waiting: 3, errorsDiffer: true }, ['warning: acme keeps failing, mostly with 422']],
  ['a handler rejects three', { ...crm, waiting: 3 }, ['warning: crm keeps failing with 422']],
  ['two have failed', { waiting: 0, failed: 2 }, []],
  ['three have failed', { waiting: 0, failed: 3 }, ['warning: acme has rejected some deliveries with 422']],
  [
    'a failed one blocks others',
    { waiting: 0, blocking: 1, blocked: 4 },
    ['warning: acme is blocked by a failure with 422'],
  ],
  ['they are nearly a day old', { since: minutesAgo(dayMinutes - 1) }, ['warning: acme keeps failing with 422']],
  ['they are a day old', dayOld, [sharedNote('1 receiver')]],
  ['they are a day old and block others', { ...dayOld, blocked: 1 }, ['warning: acme keeps failing with 422']],
  ['they are a day old and a handler’s', { ...dayOld, ...crm }, ['warning: crm keeps failing with 422']],
])('reports stuck deliveries if %s', (_, changes, expected) => {
  expect(headlines({ stuck: [stuck(changes)] })).toEqual(expected);
});

it.each([
  [4, {}, 4],
  [5, {}, 1],
  [5, { waiting: 99 }, 1],
  [5, { waiting: 100 }, 5],
  [5, crm, 5],
])('gives %d receivers with stuck deliveries %j this many lines: %d', (receivers, changes, count) => {
  expect(headlines({ stuck: forReceivers(receivers, stuck(changes)) })).toHaveLength(count);
});

it.each([
  [40, true],
  [41, false],
])('selects %d stuck deliveries of a handler by their ids: %s', (count, hasIds) => {
  const sample = Array.from({ length: count }, (_, index) => `id${index}`);
  const { messages } = situation({ stuck: [stuck({ ...crm, waiting: count, sample })] });
  expect(messages?.ids).toEqual(hasIds ? sample : undefined);
});

it.each([
  [3, 2, true],
  [2, 2, false],
  [3, 3, false],
])(
  'accepts others if %d of four were overtaken by a success, and %d are newer: %s',
  async (overtaken, newer, expected) => {
    const row = { ...stuck({ error: 'timeout', waiting: 4 }), overtaken, newer };
    const [facts] = await new StuckReceivers({} as never, {} as never, {} as never).summarize([row as never]);
    expect(facts!.acceptsOthers).toBe(expected);
  },
);
