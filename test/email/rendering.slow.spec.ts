import { HandlebarsAdapter } from '@nestjs-modules/mailer/adapters/handlebars.adapter';
import { smtp } from './support/mailer-app';
import { startRawRelay } from './support/raw-relay';
import { invoice, notRendered, useRendering } from './support/rendering';

type Done = (error?: unknown) => void;
type Mail = { data: Record<string, unknown> };

const { dir, attempt } = useRendering();
const withHandlebars = () => ({ template: { dir, adapter: new HandlebarsAdapter() } });
const withAdapter = (compile: (mail: Mail, done: Done) => unknown) => ({ template: { adapter: { compile } } });
const withResolver = (resolve: () => unknown) => ({ template: { resolver: { resolve } } });
/** It looks like an error of a provider's API, which would fail the email. */
const storeError = () => Object.assign(new Error('The store has no such key'), { code: 'NoSuchKey', statusCode: 422 });

/** The transport of a provider that renders templates itself, and the names of those that it was asked for. */
function providerTransport() {
  const templates: unknown[] = [];
  const send = ({ data }: Mail, done: (error: null, receipt: object) => void) => {
    templates.push(data['template']);
    done(null, {});
  };
  return { transport: { name: 'provider', version: '1', send }, templates };
}

function throwStoreError(): never {
  throw storeError();
}

describe('an email that did not render is retried as template_error, and nothing is sent', () => {
  it.each([
    ['a stylesheet that cannot be loaded', withHandlebars, 'styled', 'missing.css'],
    ['an adapter that reports an error', () => withAdapter((_, done) => done(storeError())), 'hello', 'no such key'],
    ['an adapter that reports a text', () => withAdapter((_, done) => done('No layout')), 'hello', 'No layout'],
    ['an adapter that throws', () => withAdapter(throwStoreError), 'hello', 'no such key'],
    ['an adapter that rejects', () => withAdapter(() => Promise.reject(storeError())), 'hello', 'no such key'],
    ['an adapter that hides its error', () => withAdapter((_, done) => done()), 'hello', 'has returned no HTML'],
    ['a resolver that rejects', () => withResolver(() => Promise.reject(storeError())), 'hello', 'no such key'],
    ['a resolver without content', () => withResolver(() => ({})), 'hello', 'would be blank'],
    ['no adapter', () => ({}), 'hello', 'Set template.adapter in MailerModule'],
  ])('with %s', async (_, mailer, template, cause) => {
    const result = await attempt(mailer(), { template });
    expect(result).toMatchObject(notRendered);
    expect(result.log).toContain(`the template "${template}"`);
    expect(result.log).toContain(cause);
  });

  it('with no adapter, even if it has attachments', async () => {
    expect(await attempt({}, { template: 'hello', attachments: [invoice] })).toMatchObject(notRendered);
  });

  it('with an empty html beside an adapter that hides its error', async () => {
    const mailer = withAdapter((_, done) => done());
    expect(await attempt(mailer, { template: 'hello', html: '' })).toMatchObject(notRendered);
  });

  it('with a text template that is missing', async () => {
    expect(await attempt({ template: { dir } }, { textTemplate: 'missing' })).toMatchObject(notRendered);
  });
});

describe('an email is still sent', () => {
  const withAttachment = { attachments: [{ filename: invoice.filename }] };
  const renderInPlugin = ({ data }: Mail, done: Done) => {
    data['html'] = `<p>${String(data['template'])}</p>`;
    done();
  };

  it.each([
    ['if it only has attachments', () => ({}), { attachments: [invoice] }, withAttachment],
    [
      'if it has attachments and an empty template',
      withHandlebars,
      { template: 'empty', attachments: [invoice] },
      withAttachment,
    ],
    ['if it only has a subject', () => ({}), {}, { subject: 'Hello' }],
    ['if it only has a subject and an empty template', withHandlebars, { template: 'empty' }, { subject: 'Hello' }],
    [
      'if it only has a subject, and its template renders no character',
      () => withResolver(() => ({ content: '' })),
      { template: 'empty' },
      { subject: 'Hello' },
    ],
    [
      'if it has its own text beside a template without an adapter',
      () => ({}),
      { template: 'hello', text: 'Hi' },
      { text: 'Hi\n' },
    ],
    [
      'if it has its own alternatives beside a template without an adapter',
      () => ({}),
      { template: 'hello', alternatives: [{ contentType: 'text/plain', content: 'Hi' }] },
      { text: 'Hi\n' },
    ],
    [
      'if a plugin of nodemailer renders its template',
      () => ({ plugins: [{ step: 'compile', plugin: renderInPlugin }] }),
      { template: 'hello' },
      { html: expect.stringContaining('<p>hello</p>') },
    ],
  ])('%s', async (_, mailer, letter, received) => {
    expect(await attempt(mailer(), letter)).toMatchObject({ status: 'succeeded', received: [received] });
  });

  it('if its address needs SMTPUTF8, which the relay lacks', async () => {
    const relay = await startRawRelay();
    try {
      const result = await attempt({ transport: smtp(relay) }, { to: 'jörg@example.com', text: 'Hi' });
      expect([result.status, relay.accepted.length]).toEqual(['succeeded', 2]);
    } finally {
      await relay.close();
    }
  });

  it.each([
    ['without an adapter', {}],
    ['and an adapter passes it on', withAdapter((_, done) => done())],
  ])('if the transport of a provider renders its template, %s', async (_, mailer) => {
    const { transport, templates } = providerTransport();
    const result = await attempt({ transport, ...mailer }, { template: 'hello' });
    expect([result.status, templates[0]]).toEqual(['succeeded', 'hello']);
  });
});

it('keeps a mocked resolver usable as a mock', async () => {
  const resolver = { resolve: jest.fn(() => ({ content: 'Hi' })) };
  await attempt({ template: { resolver } }, { template: 'hello' });
  expect(resolver.resolve).toHaveBeenCalledWith('hello', { name: 'Ada' });
});
