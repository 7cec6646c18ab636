import { parseHeaderLines } from '../../libs/webhook-portal/src/serve/header-lines';

it.each(['X-Shop', 'x-shop'])('refuses a header that is repeated as %s, with the number of its line', (header) => {
  expect(() => parseHeaderLines(`X-Shop: 1\nX-Shop-Id: 2\n${header}: 3`)).toThrow(
    expect.objectContaining({ reason: 'header-twice', header, line: 3 }),
  );
});

it('reads headers of up to 10,000 characters, and refuses longer ones', () => {
  expect(parseHeaderLines('X-Shop: 1'.padEnd(10_000, '\n'))).toEqual([['X-Shop', '1']]);
  expect(() => parseHeaderLines('X-Shop: 1'.padEnd(10_001, '\n'))).toThrow('at most 4 KiB');
});

const pasted = ['A：1', '“A: 1”', '`A: 1`,', "{ 'A': '1' }", '--header=A:1 ^', '-H "A: 1" `', '\rA: 1\r'];
it.each(pasted)('reads the pasted header %j', (text) => expect(parseHeaderLines(text)).toEqual([['A', '1']]));
