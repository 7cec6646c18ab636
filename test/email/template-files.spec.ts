import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { checkTemplateFolder, email, emailAddress, emailKind, field, previewEmails } from 'nest-deliveries/email';
import { loadTemplates } from '../../libs/email/src/compose/check-templates';
import { Composer } from '../../libs/email/src/compose/composer';
import { from } from '../support/channels/email-kinds';

const hello = emailKind('hello', { name: field.text, link: field.link });
const folders: string[] = [];

afterAll(() => folders.forEach((folder) => rmSync(folder, { recursive: true })));

const halves = (name: string, word: string) => ({
  [`${name}.text.hbs`]: `Subject: ${word} {{name}}\n\n${word} {{name}}\n{{link}}\n`,
  [`${name}.html.hbs`]: `{{#> layout preheader="" reason=""}}\n${word} {{name}}\n{{> button label="Go" href=link}}\n{{/layout}}\n`,
});

function folderWith(files: Record<string, string | Buffer>): string {
  const folder = mkdtempSync(join(tmpdir(), 'templates-'));
  folders.push(folder);
  mkdirSync(join(folder, 'parts'));
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), content);
  }
  return folder;
}

function compose(folder: string, language?: string | null, standard = 'en') {
  const composer = new Composer(loadTemplates(folder, [hello], from.name, standard), from, { language: standard });
  const content = { name: 'Ada', link: 'https://shop.example/' };
  return composer.compose(email(hello, emailAddress('ada@example.com'), content, { language }), { id: '1' });
}

describe('templates as editors save them', () => {
  const clean = halves('hello', 'Grüße');
  const saved = (save: (text: string) => string | Buffer) =>
    folderWith(Object.fromEntries(Object.entries(clean).map(([name, text]) => [name, save(text)])));
  const utf16 = (text: string) => Buffer.from(`\uFEFF${text.replaceAll('\n', '\r\n')}`, 'utf16le');

  it.each<[string, (text: string) => string | Buffer]>([
    ['a byte order mark', (text) => `\uFEFF${text}`],
    ['CRLF', (text) => text.replaceAll('\n', '\r\n')],
    ['CR', (text) => text.replaceAll('\n', '\r')],
    [
      'another spelling of the subject line',
      (text) => text.replace('Subject: ', 'subject:\t').replace('\n\n', ' \n \n'),
    ],
  ])('with %s give the same email', (_what, save) => {
    expect(compose(saved(save))).toEqual(compose(folderWith(clean)));
  });

  it.each<[string, (text: string) => Buffer]>([
    ['Windows-1252', (text) => Buffer.from(text, 'latin1')],
    ['UTF-16LE', utf16],
    ['UTF-16BE', (text) => utf16(text).swap16()],
    ['UTF-16 without a byte order mark', (text) => Buffer.from(text.replaceAll('Grüße', 'Hello'), 'utf16le')],
  ])('in %s are refused at the start', (_encoding, save) => {
    const folder = saved(save);
    expect(() => compose(folder)).toThrow(/hello\.html\.hbs:1: is not UTF-8, or has a NUL character: save it as UTF-8/);
    expect(checkTemplateFolder(folder, [hello])).toHaveLength(2);
  });

  it('a partial in Windows-1252 is named, and hidden files are ignored', () => {
    const folder = folderWith({
      ...clean,
      '._hello.text.hbs': '\0',
      'parts/button.html.hbs': Buffer.from('ü', 'latin1'),
    });
    expect(checkTemplateFolder(folder, [hello])).toEqual([
      expect.stringMatching(/button\.html\.hbs:1: .*save it as UTF-8/),
    ]);
  });
});

describe('templates that would be ignored', () => {
  it.each([
    'de/hello.text.hbs',
    'de/parts/button.html.hbs',
    'parts/de/button.html.hbs',
    'partials/button.html.hbs',
    'pt-BR/hello.html.handlebars',
    'hello.de.text.handlebars',
    'hello.de.handlebars',
    'hello.de.text.HBS',
    'parts/button.html.handlebars',
  ])('%s is named at the start', (name) => {
    const folder = folderWith({ ...halves('hello', 'Hello'), [name]: 'Hallo' });
    expect(() => compose(folder)).toThrow(`${name}:1: `);
    expect(() => compose(folder)).toThrow('<name>.pt-BR.text.hbs');
  });

  it('other files, and other templates in a folder below, are left alone', () => {
    const others = [
      'README.md',
      'images/logo.png',
      'mailer/hello.hbs',
      'admin/alert.text.hbs',
      '..data/hello.text.hbs',
      'hello.text.hbs~',
    ];
    const folder = folderWith({ ...halves('hello', 'Hello'), ...Object.fromEntries(others.map((name) => [name, ''])) });
    expect(checkTemplateFolder(folder, [hello])).toEqual([]);
  });

  it("a folder that only root can read, such as a volume's lost+found, is left alone", () => {
    const folder = folderWith({ ...halves('hello', 'Hello'), 'lost+found/1': '' });
    // The tests may run as root, whom no mode stops.
    const fs = jest.requireActual('node:fs');
    const { readdirSync } = fs;
    const spy = jest.spyOn(fs, 'readdirSync').mockImplementation((path) => {
      if (String(path).endsWith('lost+found')) throw Object.assign(new Error('permission denied'), { code: 'EACCES' });
      return readdirSync(path);
    });
    try {
      expect(compose(folder)).toBeDefined();
    } finally {
      spy.mockRestore();
    }
  });
});

const translated = {
  ...halves('hello', 'Hello'),
  ...halves('hello.de', 'Hallo'),
  ...halves('hello.pt', 'Olá'),
  ...halves('hello.pt-BR', 'Oi'),
  ...halves('hello.zh-Hant', '您好'),
  ...halves('hello.ar', 'مرحبا'),
  'parts/button.pt.html.hbs': '<a href="{{href}}">Botão {{label}}</a>',
};

describe('languages', () => {
  it.each([
    ['de', 'Hallo', 'de'],
    ['DE-at', 'Hallo', 'de'],
    ['pt_br', 'Oi', 'pt-BR'],
    [' pt_BR.UTF-8', 'Oi', 'pt-BR'],
    ['pt-Latn-BR', 'Oi', 'pt-BR'],
    ['pt-PT', 'Olá', 'pt'],
    ['zh-TW', '您好', 'zh-Hant'],
    ['zh-CN', 'Hello', 'en'],
    ['fr', 'Hello', 'en'],
    ['../de"', 'Hello', 'en'],
    [null, 'Hello', 'en'],
  ])('%j gets the closest template', (language, word, used) => {
    const { subject, html } = compose(folderWith(translated), language);
    expect(subject).toBe(`${word} Ada`);
    expect(html).toContain(`<html lang="${used}" dir="ltr">`);
    expect(html.includes('Botão')).toBe(used.startsWith('pt'));
    expect(html.includes('Or open this address')).toBe(used === 'en');
  });

  it('the layout has the direction of the language, and the default language is an option', () => {
    expect(compose(folderWith(translated), 'ar-EG').html).toContain('<html lang="ar" dir="rtl">');
    expect(compose(folderWith(halves('hello', 'Salut')), 'en', 'fr').html).toContain('<html lang="fr"');
  });

  it.each(['ff-Adlm', 'he', 'nqo', 'rhg-Rohg', 'syr', 'dv'])('%s is written from right to left', (language) => {
    expect(compose(folderWith(halves('hello', 'Hi')), null, language).html).toContain('dir="rtl"');
  });

  it('translations are checked like the other templates', () => {
    const folder = folderWith({
      ...translated,
      'hello.fr.html.hbs': '{{nom}}',
      'parts/button.de.html.hbs': '{{{href}}}',
    });
    expect(checkTemplateFolder(folder, [hello]).map((line) => line.replace(/^.*?templates-\w+\//, ''))).toEqual([
      'hello.fr.html.hbs:1: there is no field "nom"; known fields: name, link',
      'hello.fr.text.hbs:1: is missing: kind "hello" needs a text and an HTML template',
      'parts/button.de.html.hbs:1: a value is not escaped: write {{…}} instead of {{{…}}} or {{&…}}',
    ]);
    expect(() => checkTemplateFolder(folderWith(halves('hello.german', '')), [hello])).toThrow('has a language tag');
  });
});

it('the preview shows every kind in every language, with its example or placeholders', async () => {
  const templates = folderWith(translated);
  const own = emailKind(
    'own',
    { name: field.text },
    {
      example: { name: '<Ada>' },
      render: ({ name }, { language }) => ({ subject: `${name} ${language}`, html: '<img src="cid:a">' }),
    },
  );
  const images = [{ name: 'a.png', cid: 'a', content: 'abc' }];
  const file = join(templates, 'out', 'index.html');
  expect(await previewEmails({ from, kinds: [hello, own], templates, file, languages: ['de'], images })).toBe(file);
  const page = readFileSync(file, 'utf8');
  expect(Array.from(page.matchAll(/dir="auto">(.*?)<\/strong>/g), ([, subject]) => subject)).toEqual([
    ...['Hello', 'مرحبا', 'Hallo', 'Oi', 'Olá', '您好'].map((word) => `${word} [name]`),
    '&lt;Ada&gt; en',
    '&lt;Ada&gt; de',
  ]);
  expect(page).toContain('Hallo [name]\nhttps://example.com/link\n</pre>');
  expect(page).toContain('data:image/png;base64,YWJj');
});
