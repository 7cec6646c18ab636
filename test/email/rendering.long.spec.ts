import { invoice, notRendered, useRendering } from './support/rendering';

// The application gets version 1 of the mailer, which hides errors of inlining CSS.
jest.mock('@nestjs-modules/mailer', () => jest.requireActual(require('./support/old-mailer').installOldMailer()));

describe('with @nestjs-modules/mailer 1.10.3', () => {
  const { dir, attempt } = useRendering();
  const { installOldMailer } = require('./support/old-mailer');
  const { HandlebarsAdapter } = require(`${installOldMailer()}/dist/adapters/handlebars.adapter`);
  const withHandlebars = () => ({ template: { dir, adapter: new HandlebarsAdapter() } });

  it('sends a template', async () => {
    const { received } = await attempt(withHandlebars(), { template: 'hello' });
    expect(received).toMatchObject([{ html: expect.stringContaining('Hello Ada') }]);
  });

  it('sends an email that only has attachments', async () => {
    const { received } = await attempt({}, { attachments: [invoice] });
    expect(received).toMatchObject([{ attachments: [{ filename: invoice.filename }] }]);
  });

  it('hands no template to a provider if its stylesheet cannot be loaded', async () => {
    const send = (_mail: unknown, done: (error: null, receipt: object) => void) => done(null, {});
    const transport = { name: 'provider', version: '1', send };
    expect(await attempt({ transport, ...withHandlebars() }, { template: 'styled' })).toMatchObject(notRendered);
  });

  it.each([
    ['whose stylesheet cannot be loaded', withHandlebars, 'styled', 'Check that the stylesheets'],
    ['that is missing', withHandlebars, 'missing', 'ENOENT'],
    ['without an adapter', () => ({}), 'hello', 'Set template.adapter'],
  ])('sends nothing for a template %s', async (_, mailer, template, cause) => {
    const result = await attempt(mailer(), { template });
    expect(result).toMatchObject(notRendered);
    expect(result.log).toContain(`the template "${template}"`);
    expect(result.log).toContain(cause);
  });
});
