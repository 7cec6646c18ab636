import { isRecent } from '../../libs/admin/src/dashboard/page-data';
import { contentView } from '../../libs/admin/src/dashboard/pages/content-view';
import { handlerPage } from '../../libs/admin/src/dashboard/pages/handler-page';
import { listTabs } from '../../libs/admin/src/dashboard/pages/list-tabs';
import { deliveryBadgeState } from '../../libs/admin/src/dashboard/pages/message-words';
import { nowPage } from '../../libs/admin/src/dashboard/pages/now-page';
import { refreshIntervalMs } from '../../libs/admin/src/dashboard/pages/operation-view';
import { outputCard } from '../../libs/admin/src/dashboard/pages/output-view';
import { processesPage } from '../../libs/admin/src/dashboard/pages/processes-page';
import { receiverBadgeState } from '../../libs/admin/src/dashboard/pages/receiver-table';
import { receiversPage } from '../../libs/admin/src/dashboard/pages/receivers-page';
import { searchPage } from '../../libs/admin/src/dashboard/pages/search-page';
import { timelineView } from '../../libs/admin/src/dashboard/pages/timeline';
import { Clock } from '../../libs/admin/src/dashboard/view/clock';
import { jsonExcerpt } from '../../libs/admin/src/dashboard/view/json-excerpt';
import { percentText } from '../../libs/admin/src/dashboard/view/text';
import type { View } from '../../libs/admin/src/dashboard/view/view';
import { html, type HtmlValue } from '../../libs/pages/src';
import { textOf } from '../support/operators/served-page';

const now = new Date('2026-12-22T07:00:00Z');
const view = { root: '', here: 'now', clock: new Clock('UTC', now), canAct: true, canSeePayload: true } as View;
const markup = (part: HtmlValue): string => html`${part}`.toString();
const countIn = (part: HtmlValue, text: string): number => markup(part).split(text).length - 1;

it.each([
  [{ status: 'succeeded', lastError: 'opted_out' }, {}, 'plain Skipped'],
  [{ status: 'failed' }, {}, 'bad Failed'],
  [{ status: 'cancelled' }, {}, 'plain Cancelled'],
  [{ status: 'cancelled', lastError: 'skipped' }, {}, 'plain Skipped'],
  [{ status: 'cancelled', lastError: 'filtered' }, {}, 'plain Filtered'],
  [{ status: 'cancelled', lastError: 'filtered', channel: 'handlers' }, {}, 'plain Cancelled'],
  [{ lastError: '503' }, { isBlocked: true, isPaused: true }, 'warn Blocked'],
  [{}, { postponedUntil: now }, 'plain Postponed'],
  [{}, { postponedUntil: now, isHeld: true }, 'plain Held'],
])('labels a delivery with %j that waits because of %j', (fields, hindrance, expected) => {
  const delivery = { id: 'd', channel: 'webhooks', status: 'pending', lastError: null, ...fields };
  const { tone, label } = deliveryBadgeState(delivery as never, new Map([['d', hindrance as never]]));
  expect(`${tone} ${label}`).toBe(expected);
});

it.each([
  [{ pauses: [{ reason: 'retry_after' }] }, {}, 'plain No success yet'],
  [{ failingSince: now }, { kind: 'behind' }, 'warn Failing'],
  [{ failingSince: now }, { kind: 'receiver_fails' }, 'bad Failing'],
  [{ failingSince: now }, { receiver: null }, 'warn Failing'],
  [{ failingSince: now, lastError: 'format_failed' }, {}, 'bad Not sent'],
  [{}, { kind: 'not_sending', error: 'crashed' }, 'bad Crashes'],
  [{}, { kind: 'not_sending' }, 'bad Not running'],
  [{}, { kind: 'failed', harm: 'lost' }, 'bad Gave up'],
  [{}, { kind: 'failed', harm: 'lost', isOver: true }, 'warn Gave up'],
  [{}, { kind: 'behind' }, 'warn Behind'],
  [{}, { kind: 'behind', harm: 'late' }, 'bad Behind'],
  [{}, { kind: 'failed', harm: 'lost', blocked: 1 }, 'bad Stuck'],
  [{}, { kind: 'obstacle' }, 'bad Warning'],
  [{}, { kind: 'answers_again' }, 'warn Answers again'],
])('labels a receiver with %j and the problem %j', (fields, problem, expected) => {
  const receiver = { channel: 'webhooks', lane: 'a', pauses: [], ...fields };
  const { tone, label } = receiverBadgeState(
    receiver as never,
    { receiver, severity: 'warning', at: now, further: [], ...problem } as never,
  );
  expect(`${tone} ${label}`).toBe(expected);
});

describe('the first page', () => {
  const calm = { kind: 'nothing_yet', severity: 'ok', actions: [], further: [], nextAttemptAt: null, messages: null };
  const page = (channel: object, further: object[] = []): string => {
    const channels = [{ channel: 'mail', pauses: [], waiting: 100, failed: 0, delivered: 0, ...channel }];
    const facts = { situation: { ...calm, further }, operations: [], outages: [], channels };
    return markup(nowPage(view, facts as never).main);
  };

  it.each([
    [{ pauses: [{ reason: 'operator' }] }, 'mail Paused 100'],
    [{ pauses: [{ reason: 'credentials' }] }, 'mail Cannot send 100'],
    [{ delivered: 1, backlog: { due: 90, goneAt: now } }, 'mail Sending Gone by'],
    [{ backlog: { due: 89, goneAt: now, perMinute: 0.5 } }, 'mail Waiting Grows by 1 '],
    [{ waiting: 0, backlog: { perMinute: 1 } }, 'mail Idle 0'],
  ])('labels a channel with %j, and forecasts only a backlog that is 90% due', (channel, expected) => {
    expect(textOf(page(channel))).toContain(expected);
  });

  it('folds all but four further problems', () => {
    const folded = (count: number) => /<summary>(\d+) more/.exec(page({}, Array(count).fill(calm)))?.[1];
    expect([4, 5].map(folded)).toEqual([undefined, '1']);
  });
});

it('refreshes each second during an operation, otherwise every five, and shows an ended one for two minutes', () => {
  const intervals = ['starting', 'trying', 'running', 'done'].map((status) => refreshIntervalMs([{ status } as never]));
  expect(intervals).toEqual([1_000, 1_000, 1_000, 5_000]);
  const isShown = (ageMs: number) => isRecent({ endedAt: new Date(now.getTime() - ageMs) }, view);
  expect([119_999, 120_000].map(isShown)).toEqual([true, false]);
});

it('shows a body of up to 2 MiB, and 20,000 characters of a payload', () => {
  const body = (size: number) => contentView(view, { body: { text: 'x'.repeat(size) }, payload: {} } as never);
  expect([2_097_152, 2_097_153].map((size) => countIn(body(size), 'show --raw'))).toEqual([0, 1]);
  expect([19_997, 19_999].map((size) => countIn(jsonExcerpt('x'.repeat(size)), 'cut here'))).toEqual([0, 1]);
  const payload = { list: [1, null, []], text: '"' };
  expect(jsonExcerpt(payload)).toBe(JSON.stringify(payload, undefined, 2));
});

it('rounds progress and success rates down, and keeps progress between 0 and 100%', () => {
  const progress = (percent: unknown) =>
    /value="(.*?)"/.exec(markup(outputCard({ output: { percent } } as never)))?.[1];
  expect([-1, 99.9, 101, '5'].map(progress)).toEqual(['0', '99', '100', undefined]);
  expect([99.99, (29 / 100) * 100].map(percentText)).toEqual(['99.9%', '29%']);
});

it('shows a count that was cut short on its tab only from 1,000 on', () => {
  const tabs = (count: number) => listTabs(view, {}, new Proxy({} as never, { get: () => ({ count, capped: true }) }));
  expect([999, 1_000].map((count) => textOf(markup(tabs(count))).split('Cancelled')[1])).toEqual(['', ' 1,000+']);
});

it('has the newest 100 attempts in a timeline, and the end of a delivery that expired', () => {
  const attempt = { startedAt: now, endedAt: now, outcome: 'retry' };
  const attemptRows = Array.from({ length: 101 }, (_, nth) => ({ ...attempt, error: `${400 + nth}` }));
  const delivery = { channel: 'mail', status: 'failed', createdAt: now, settledAt: now, operations: [], attemptRows };
  const entries = markup(timelineView(view, delivery as never)).match(/Answered \d+|Given up/g)!;
  expect([entries.length, entries[0], entries.at(-1)]).toEqual([101, 'Answered 401', 'Given up']);
});

describe('lists of processes', () => {
  const handlers = [{ channel: 'handlers', name: 'crm', runs: true }];
  const process = { application: 'shop', host: 'box', startedAt: now, seenAt: now, handlers, channels: [] };
  const many = (count: number, status: string, records = 0) =>
    Array(count).fill({ ...process, status, records: Array(records).fill('paid') });

  it('have 20 earlier ones, and fold all but six names', () => {
    expect(countIn(processesPage(view, many(21, 'silent')).main, 'badge warn')).toBe(20);
    const folded = (records: number) => countIn(processesPage(view, many(1, 'live', records)).main, '<details>');
    expect([6, 7].map(folded)).toEqual([0, 1]);
  });

  it('have ten live ones on the page of a handler', () => {
    const handler = { ...handlers[0], application: null, averageMs: null, pauses: [], settings: {} };
    const facts = { handler, situation: { further: [] }, operations: [], failures: [], replays: [] };
    const { main } = handlerPage(view, { ...facts, processes: many(11, 'live') } as never);
    expect([countIn(main, 'box:'), countIn(main, 'And 1 more')]).toEqual([10, 1]);
  });
});

it.each([true, false])('says that it knows receivers only by id, if a command serves it: %s', (isCommand) => {
  const receivers = [{ channel: 'partners', lane: '7', name: '7', pauses: [], waiting: 0, failed: 0 }];
  const situation = { kind: 'fine', further: [], at: now };
  const pages = [
    receiversPage({ ...view, isCommand }, { limit: 50, receivers, situation } as never),
    searchPage({ ...view, isCommand }, { text: 'Globex', hits: [], subjects: [] } as never),
  ];
  expect(pages.map(({ main }) => markup(main).includes('only by id'))).toEqual([isCommand, isCommand]);
});
