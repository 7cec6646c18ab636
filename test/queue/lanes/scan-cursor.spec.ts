import { ScanCursor, type Visit } from '../../../libs/queue/src/claim/scan-cursor';

const visit = (group: string, member: string, more: Partial<Visit> = {}): Visit => ({
  group,
  member,
  lookups: 1,
  resumed: false,
  taken: 0,
  hasMore: false,
  isFull: false,
  isCut: false,
  ...more,
});

function scan(cursor: ScanCursor, visits: Visit[], isCut = false): void {
  const claimed = visits.reduce((sum, { taken }) => sum + taken, 0);
  cursor.advance(cursor.start(), { visits, isCut }, claimed);
}

test('the group and the member that got nothing after others took the slots are next', () => {
  const cursor = new ScanCursor();
  const left = { hasMore: true };
  scan(cursor, [visit('a', '1', { taken: 1, ...left }), visit('a', '2', left), visit('b', '3'), visit('c', '4', left)]);
  expect(cursor.start()).toMatchObject({ group: 'c', members: { a: '2' } });
  expect(cursor.isDone).toBe(true);
});

test('a group without room keeps its position', () => {
  const cursor = new ScanCursor();
  const full = { hasMore: true, isFull: true, isCut: true };
  scan(cursor, [visit('a', '1', { taken: 1, ...full })]);
  const { members } = cursor.start();
  scan(cursor, [visit('a', '2', { resumed: true, ...full })]);
  expect(cursor.start().members).toEqual(members);
  expect(cursor.isDone).toBe(true);
});

test('scans start over after a change behind the cursor, but only once', () => {
  const cursor = new ScanCursor();
  scan(cursor, [visit('a', '1')], true);
  cursor.changed();
  const done = [[visit('b', '2')], [visit('a', '1')], [visit('b', '2')]].map((visits, index) => {
    scan(cursor, visits, index === 1);
    return cursor.isDone;
  });
  expect(done).toEqual([false, false, true]);
});

test('remembers the positions of at most 1,000 groups, and forgets those that have nothing due', () => {
  const cursor = new ScanCursor();
  const full = { taken: 1, hasMore: true, isFull: true, isCut: true };
  scan(
    cursor,
    Array.from({ length: 1_001 }, (_, n) => visit(`group ${n}`, `member ${n}`, full)),
  );
  expect(Object.keys(cursor.start().members)).toHaveLength(1_000);
  scan(cursor, []);
  expect(cursor.start().members).toEqual({});
});
