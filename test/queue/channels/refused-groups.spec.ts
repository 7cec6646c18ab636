import { RefusedGroups } from '../../../libs/queue/src/channels/rates/refused-groups';

afterEach(() => jest.restoreAllMocks());

/** Refuses one email for `a.example` each second, while emails for another domain are accepted. */
function refuseEachSecond(mailboxes: readonly string[]): RefusedGroups {
  const groups = new RefusedGroups();
  let now = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  for (const mailbox of mailboxes) {
    now += 1_000;
    groups.accepted(['ada@b.example', 'b.example'], now, false);
    groups.refused([mailbox, 'a.example'], now, 0, false);
  }
  return groups;
}

it('pauses a mailbox that keeps refusing, and not its domain', () => {
  const groups = refuseEachSecond(['full@a.example', 'full@a.example', 'full@a.example']);

  expect(groups.pausedForMs(['full@a.example', 'a.example'])).toBeGreaterThan(0);
  expect(groups.pausedForMs(['other@a.example', 'a.example'])).toBe(0);
});

it('pauses a domain at which different mailboxes refuse', () => {
  const groups = refuseEachSecond(['one@a.example', 'two@a.example', 'three@a.example']);

  expect(groups.pausedForMs(['other@a.example', 'a.example'])).toBeGreaterThan(0);
});

it('lets another type pass after three rounds of one type, although no acceptance has followed its own refusal', () => {
  const groups = new RefusedGroups();
  let now = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);
  const refuseNext = (type: string) => groups.refused([type], (now += 1_000), 0, false);

  for (const type of ['order.paid', 'order.refunded', 'order.refunded']) refuseNext(type);
  expect(groups.isBystander(['order.paid'])).toBe(false);

  refuseNext('order.refunded');
  expect(groups.isBystander(['order.paid'])).toBe(true);
});

it.each([
  { accepted: ['paid'], refused: ['refunded', 'refunded'], pausedForMs: 1_000 },
  { accepted: ['paid'], refused: ['refunded'], pausedForMs: 0 },
  { accepted: [], refused: ['refunded', 'refunded'], pausedForMs: 0 },
  { accepted: ['refunded', 'paid', 'paid', 'paid', 'paid'], refused: ['refunded', 'refunded'], pausedForMs: 0 },
  { accepted: ['paid'], refused: ['refunded', 'paid', 'refunded', 'paid', 'refunded'], pausedForMs: 0 },
])('pauses refunds alone for $pausedForMs ms after accepting $accepted and refusing $refused', (answers) => {
  const groups = new RefusedGroups();
  let now = 0;
  jest.spyOn(performance, 'now').mockImplementation(() => now);

  for (const type of answers.accepted) groups.accepted([type], now, false);
  for (const type of answers.refused) groups.refused([type], (now += 1_000), 0, false);

  expect(groups.pausedForMs(['refunded'])).toBe(answers.pausedForMs);
});
