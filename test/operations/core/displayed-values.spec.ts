import * as shown from '../../../libs/operations/src';
import { toContentAndBody } from '../../../libs/operations/src/reading/describe/body';
import { previewPayload } from '../../../libs/operations/src/reading/describe/payload-preview';
import { connectionProblem } from '../../../libs/operations/src/judging/doctor/connection-problem';
import { atPlace, formatDuration } from '../../../libs/operations/src/judging/situation/text/line-parts';

const text = (length: number): string => 'x'.repeat(length);

it.each([
  ['a text of 80 characters whole', text(80), text(80)],
  ['a longer text cut', text(81), `${text(79)}…`],
  ['each field cut after 36 characters', { a: text(36), b: text(37) }, `a: ${text(36)}, b: ${text(35)}…`],
  ['a list as JSON', [1, 'a'], '[1,"a"]'],
  ['an empty object not at all', {}, undefined],
  ['null not at all', null, undefined],
])('previews %s', (_, payload, preview) => expect(previewPayload(payload)).toBe(preview));

it.each([
  ['{"id":123456789012345}', { id: 123_456_789_012_345 }],
  ['{"id":"1234567890123456"}', { id: '1234567890123456' }],
  ...['{"id": 1234567890123456}', '[-1234567890123456]', '[0,0.12345678901234]', 'a=1'].map((body) => [body, body]),
] as [string, unknown][])('parses the body %s only if it is JSON whose numbers stay exact', (body, content) => {
  expect(toContentAndBody({ body: Buffer.from(body) }).content).toEqual(content);
});

it('hides all of the application’s data from those who may not see payloads', () => {
  const data = { payload: 'secret', output: 'secret', content: 'secret', body: 'secret', recipient: 'secret' };
  const history = { event: { payload: 'secret' }, attemptRows: [{ message: 'secret', stack: 'secret' }] };
  expect(JSON.stringify(shown.withoutPayload({ ...data, ...history } as never))).not.toContain('secret');
});

it('rounds a duration to the unit that suits it', () => {
  const durations = [999, 1_000, 59_940, 60_000, 3_540_000, 3_600_000, 5_500_000];
  expect(durations.map(formatDuration)).toEqual(['999 ms', '1 s', '59.9 s', '1 min', '59 min', '1 h', '1.5 h']);
});

it('marks a backlog of a million as a lower bound', () => {
  expect([999_999, 1_000_000].map(shown.pendingText)).toEqual(['999,999', '1,000,000 or more']);
});

it.each(['sync (src\\crm.ts:12)', 'sync (crm.ts:12)', 'src/crm.ts:12'])(
  'shortens the place %s to its file',
  (place) => {
    expect(atPlace({ place } as never)).toBe(', at crm.ts:12');
  },
);

it.each([
  [{ succeeded: 3 }, /^$/],
  [{ succeeded: 2, waiting: 1 }, /^2 succeeded, 1 not attempted/],
  [{ failed: 2_000, capped: true }, /^Of 2,000 .* 2,000 failed again/],
])('mentions the results %j of three retries unless all have succeeded', (results, expected) => {
  expect(shown.resultsText({ done: 3, results } as never)).toMatch(expected);
});

it.each([
  ['28P01', /login/],
  ['28000', /login/],
  ['3D000', /database does not exist/],
  ['53300', /no free connection/],
  ['ENOTFOUND', /host name/],
  ['EAI_AGAIN', /host name/],
  ['53200', /cannot be reached/],
])('the doctor names the cause of the connection error %s', (code, cause) => {
  expect(connectionProblem(Object.assign(new Error('No.'), { code })).problem).toMatch(cause);
});

it.each([
  ['announcement', 'To an account'],
  ['bus', 'A0000000-0000-4000-8000-00000000000B'],
])('a story labels a delivery of %s to a UUID as %s', (channel, label) => {
  const delivery = { receiver: { channel, lane: null }, destination: 'A0000000-0000-4000-8000-00000000000B' };
  expect(shown.recipientLabels(delivery as never).name).toBe(label);
});

it('leaves hits by subject or key to the older pages of a story, if it has some', () => {
  const hits = ['subject', 'key', 'title'].map((matched) => ({
    kind: 'message',
    matched,
    message: { deliveries: [] },
  }));
  const beside = (next: string | null) => shown.hitsOutsideStory({ entries: [], next } as never, hits as never);
  expect([beside(null), beside('older')]).toEqual([hits, hits.slice(2)]);
});
