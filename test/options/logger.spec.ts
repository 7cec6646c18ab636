import { Logger } from '@nestjs/common';
import { DeliveriesLogger } from '../../libs/options/src';

afterEach(() => jest.restoreAllMocks());

describe.each(['log', 'warn', 'error', 'debug'] as const)('the level %s', (level) => {
  function logged(text: string) {
    const write = jest.spyOn(Logger.prototype, level).mockImplementation();
    new DeliveriesLogger()[level](text);
    return write.mock.calls[0]![0];
  }

  it.each([
    ['hides a token', 'GET /reset?token=CANARY failed', 'GET /reset?token=[hidden] failed'],
    ['hides a password', 'smtp://ada:CANARY@example.com', 'smtp://[hidden]@example.com'],
    ['keeps the form of a URL in advice', 'postgres://user:password@host/shop', 'postgres://user:password@host/shop'],
    ['escapes control characters', 'a\u001b[2J\r\u202e', String.raw`a\u001b[2J\u000d\u202e`],
    ['keeps the lines of a stack', 'Error\n\tat main', 'Error\n\tat main'],
    ['cuts a long text', 'x'.repeat(1_000_000), `${'x'.repeat(16_000)}…`],
  ])('%s', (_, text, expected) => {
    expect(logged(text)).toBe(expected);
  });
});

it('cleans the stack that comes with an error', () => {
  const write = jest.spyOn(Logger.prototype, 'error').mockImplementation();

  new DeliveriesLogger().error('A page failed.', 'Error: password=CANARY \u0007\n    at render');

  expect(write).toHaveBeenCalledWith('A page failed.', 'Error: password=[hidden] \\u0007\n    at render');
});
