import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { notRendered, useRendering } from './support/rendering';

const { dir, attempt, shareMailer } = useRendering();
const strict = () => ({ template: { dir, adapter: new HandlebarsAdapter(), options: { strict: true } } });
const throwing = (error: unknown) => ({
  template: { adapter: { compile: (_: unknown, done: (error: unknown) => void) => done(error) } },
});

describe("the log of a template's error", () => {
  describe('of strict Handlebars', () => {
    const attemptStrictly = shareMailer(strict());

    it.each([
      ['a link with a token in its query', 'https://shop.example/reset?token=CANARY'],
      ['a link with a token in its path', 'https://shop.example/reset/CANARY'],
      ['an address', 'CANARY@example.com'],
      ['a list of addresses', ['ada@example.com', 'CANARY@example.com']],
      ['a value of 200 kB', 'CANARY'.repeat(33_000)],
    ])('names the missing field, but not %s', async (_, link) => {
      const result = await attemptStrictly({ template: 'link', context: { link } });

      expect(result).toMatchObject(notRendered);
      expect(result.log).toMatch(/the template "link": .*href.* in \[hidden\]/);
      expect(result.log).not.toContain('CANARY');
    });
  });

  it('hides credentials that are not part of the email, and cuts a long message', async () => {
    const error = new Error(`GET https://user:CANARY@templates.example failed: ${'x'.repeat(1_000_000)}`);

    const { log } = await attempt(throwing(error), { template: 'hello' });

    expect(log).toContain('https://[hidden]@templates.example');
    expect(log.length).toBeLessThan(6_000);
  });

  it("escapes control characters in a template's name and in its error", async () => {
    const { log } = await attempt(throwing(new Error('Red \u001b[31m')), { template: 'a\u001b[2J\nForged line' });

    expect(log).toContain(String.raw`the template "a\u001b[2J\u000aForged line": Error: Red \u001b[31m`);
  });
});

it("hides the email's values in a TypeError of the mailer", async () => {
  const send = ({ data }: any, done: Function) => done(null, { hasLink: data.context && 'href' in data.context.link });
  const transport = { name: 'own', version: '1', send };

  const { log } = await attempt({ transport }, { text: 'Hello', context: { link: 'https://shop.example/CANARY' } });

  expect(log).toMatch(/the mailer failed: TypeError: .*'href' in \[hidden\]/);
  expect(log).not.toContain('CANARY');
});
