import { checkTemplateFolder, email, emailAddress, emailKind, EmailTemplateError, field } from 'nest-deliveries/email';
import { checkTemplates, loadTemplates } from '../../libs/email/src/compose/check-templates';
import { Composer } from '../../libs/email/src/compose/composer';
import { readTemplates } from '../../libs/email/src/compose/read-templates';
import { compileTemplates, type TemplateFile } from '../../libs/email/src/compose/templates';
import { announcement } from '../../src/mail/message-kinds';
import { endOf, spawnTs } from '../support/ts-child';
import { messageKinds } from './fixtures/broken/kinds';
import { from as sender, receipt, templates } from '../support/channels/email-kinds';

const broken = 'test/email/fixtures/broken';

const problems = [
  `${broken}/fields-differ.text.hbs:3: uses the field "name", which ${broken}/fields-differ.html.hbs does not use: both must use the same fields`,
  `${broken}/header-injection.text.hbs:2: must be empty: templates can set no header except the subject`,
  `${broken}/missing-half.html.hbs:1: is missing: kind "missing-half" needs a text and an HTML template`,
  `${broken}/nobodys.html.hbs:1: there is no message kind "nobodys": add it, or remove the template`,
  `${broken}/unescaped.html.hbs:2: a value is not escaped: write {{…}} instead of {{{…}}} or {{&…}}`,
  `${broken}/unknown-field.html.hbs:3: there is no field "handle"; known fields: name, link`,
];

describe('templates that do not match their kinds', () => {
  it('fail the build, with file and line', async () => {
    const child = spawnTs('scripts/check-templates.ts', {
      args: [broken, `${broken}/kinds.ts`],
      stdio: ['ignore', 'pipe', 'pipe'],
    });
    expect(await endOf(child)).toMatchObject({ code: 1, stdout: '', stderr: `${problems.join('\n')}\n` });
  });

  it('fail at startup, with the same messages', () => {
    const start = (): unknown => loadTemplates(broken, messageKinds, 'Example');
    expect(start).toThrow(EmailTemplateError);
    expect(start).toThrow(problems.join('\n'));
  });

  it('are also found for announcements', () => {
    const [folder, half] = ['test/email/fixtures/broken-announcement', 'test/email/fixtures/half-announcement'];
    expect(checkTemplateFolder(folder, [announcement])).toEqual([
      `${folder}/announcement.html.hbs:2: a value is not escaped: write {{…}} instead of {{{…}}} or {{&…}}`,
      `${folder}/announcement.html.hbs:5: there is no field "sender"; known fields: handle, subject, text, inbox, unsubscribe`,
      `${folder}/announcement.text.hbs:2: must be empty: templates can set no header except the subject`,
      `${folder}/announcement.text.hbs:9: uses the field "unsubscribe", which ${folder}/announcement.html.hbs does not use: both must use the same fields`,
    ]);
    expect(checkTemplateFolder(half, [announcement])).toEqual([
      `${half}/announcement.html.hbs:1: is missing: kind "announcement" needs a text and an HTML template`,
    ]);
  });

  it('are distinguished from valid ones', () => {
    expect(checkTemplateFolder(templates, [receipt])).toEqual([]);
  });

  it('are named like their kinds', () => {
    expect(() => readTemplates('test/email/fixtures/misnamed')).toThrow(
      'test/email/fixtures/misnamed/chart.hbs:1: templates must be named <name>.text.hbs or <name>.html.hbs.',
    );
  });
});

it('accepts numbers and names in snake_case', () => {
  const kind = emailKind('due', { days_left: field.number });
  const file = { path: 'due', name: 'due', role: 'kind' } as const;
  const files: TemplateFile[] = [
    { ...file, half: 'text', source: 'Subject: {{days_left}} days\n\n{{days_left}}' },
    { ...file, half: 'html', source: '<p>{{days_left}}</p>' },
  ];
  expect(checkTemplates([kind], files)).toEqual([]);
  const composer = new Composer(compileTemplates([kind], files, sender.name, 'en'), sender);
  const compose = (days: number) =>
    composer.compose(email(kind, emailAddress('ada@example.com'), { days_left: days }), { id: '1' });
  expect(compose(0)).toMatchObject({ subject: '0 days', text: '0\n', html: '<p>0</p>\n' });
  expect(() => compose(NaN)).toThrow('content.days_left must be a number');
});

// Each row changes one place in a valid template.
describe('a template with', () => {
  const files = readTemplates(templates);

  /** The errors after replacing `from` in a template. */
  function after(file: string, from: string, to: string): string[] {
    const changed = files.map((each): TemplateFile => {
      if (!each.path.endsWith(file)) return each;
      expect(each.source).toContain(from);
      return { ...each, source: each.source.replace(from, to) };
    });
    return checkTemplates([receipt], changed).map(
      ({ path, line, rule }) => `${path.split('/').at(-1)!}:${line}: ${rule}`,
    );
  }

  const html = 'receipt.html.hbs';
  const text = 'receipt.text.hbs';

  const wrong: [what: string, file: string, from: string, to: string, problem: string][] = [
    ['a value unescaped with &', html, '{{customer}}', '{{&customer}}', `${html}:3: a value is not escaped`],
    [
      'an unescaped value in text',
      text,
      'Hello {{customer}}',
      'Hello {{{customer}}}',
      `${text}:4: a value is not escaped`,
    ],
    [
      'an unescaped value in a part',
      'button.html.hbs',
      '{{label}}',
      '{{{label}}}',
      'button.html.hbs:3: a value is not escaped',
    ],
    [
      'a value in a style',
      html,
      '<ul style="margin: 0 0 16px;',
      '<ul style="margin: {{customer}};',
      `${html}:5: "customer" cannot be used in style`,
    ],
    [
      'a value in an attribute without quotes',
      html,
      '<ul ',
      '<ul title={{customer}} ',
      `${html}:5: "customer" cannot be escaped here`,
    ],
    ['a value for an attribute', html, '<ul ', '<ul {{customer}} ', `${html}:5: "customer" cannot be escaped here`],
    [
      'a value in a handler',
      html,
      '<ul ',
      '<ul onclick="{{customer}}" ',
      `${html}:5: "customer" cannot be used in onclick`,
    ],
    [
      'a value in a style sheet',
      html,
      '<ul ',
      '<style>p { color: {{customer}} }</style><ul ',
      `${html}:5: "customer" cannot be escaped here`,
    ],
    [
      'a value in a script',
      html,
      '<ul ',
      '<script>"{{customer}}"</script><ul ',
      `${html}:5: "customer" cannot be escaped here`,
    ],
    ['a value in a comment', html, '<ul ', '<!-- {{customer}} --><ul ', `${html}:5: "customer" cannot be escaped here`],
    [
      'a string in a href',
      html,
      '<ul ',
      '<a href="{{customer}}">x</a><ul ',
      `${html}:5: href must contain only a link field, and "customer" is not a link`,
    ],
    [
      'a string in a href, through a part',
      html,
      'href=link',
      'href=customer',
      'button.html.hbs:3: href must contain only a link field',
    ],
    ...[
      '{{link}}{{customer}}',
      '{{link}}.{{customer}}/',
      'https://{{customer}}/',
      'https://x.example{{customer}}',
      'javascript:{{link}}',
      '{{customer}}/path',
      '{{#if coupon}}https://x.example/{{/if}}{{customer}}',
      '{{#if coupon}}{{link}}/{{else}}{{customer}}{{/if}}',
    ].map((href): (typeof wrong)[number] => [
      `a value that decides where ${href} leads`,
      html,
      '<ul ',
      `<a href="${href}">x</a><ul `,
      `${html}:5: href must contain only a link field`,
    ]),
    ['a string in an image', html, '<ul ', '<img src="{{customer}}"><ul ', `${html}:5: src must contain only a link`],
    [
      'a link in a frame',
      html,
      '<ul ',
      '<iframe src="{{link}}"></iframe><ul ',
      `${html}:5: "link" cannot be used in src`,
    ],
    [
      'a string in a href for Outlook',
      html,
      '<ul ',
      '<!--[if mso]><v:roundrect href="{{customer}}"><![endif]--><ul ',
      `${html}:5: href must contain only a link field`,
    ],
    [
      'a value in a condition',
      html,
      '<ul ',
      '<!--[if {{customer}}]>x<![endif]--><ul ',
      `${html}:5: "customer" cannot be escaped`,
    ],
    [
      'a part in an attribute',
      html,
      '<ul ',
      '<ul title="{{> title text=customer}}" ',
      `${html}:5: a part cannot be used in an attribute`,
    ],
    [
      'an unknown field',
      html,
      '{{customer}}',
      '{{custmer}}',
      `${html}:3: there is no field "custmer"; known fields: customer, message, link, items, coupon`,
    ],
    [
      'an unknown field of a list item',
      text,
      '- {{name}}',
      '- {{title}}',
      `${text}:9: there is no field "title"; known fields: name, gift`,
    ],
    [
      'a field name that every object has',
      html,
      '{{customer}}',
      '{{constructor}}',
      `${html}:3: there is no field "constructor"`,
    ],
    [
      'a field of a field',
      html,
      '{{customer}}',
      '{{customer.length}}',
      `${html}:3: there is no field "customer.length"`,
    ],
    [
      'a field that is not passed to the part',
      'title.html.hbs',
      '{{text}}',
      '{{text}}{{customer}}',
      'title.html.hbs:1: there is no field "customer"',
    ],
    [
      'a field that the other half doesn’t use',
      text,
      'Hello {{customer}},',
      'Hello,',
      `${html}:3: uses the field "customer", which `,
    ],
    ['a field used only in the subject', text, 'Hello {{customer}},', 'Hello,', `${html}:3: uses the field "customer"`],
    [
      'a field of a list item that the other half doesn’t use',
      text,
      '{{#if gift}} (a gift){{/if}}',
      '',
      `${html}:7: uses the field "items[].gift"`,
    ],
    [
      'a field within a part that the other half doesn’t use',
      html,
      '{{> prose message}}',
      '',
      `${text}:6: uses the field "message"`,
    ],
    ['a list instead of a string', html, '{{customer}}', '{{items}}', `${html}:3: "items" is a list, for {{#each}}`],
    [
      'a flag instead of a string',
      text,
      '- {{name}}',
      '- {{name}}{{gift}}',
      `${text}:9: "items[].gift" is for {{#if}}`,
    ],
    [
      'a string instead of a list',
      html,
      '{{#each items}}',
      '{{#each customer}}',
      `${html}:6: "customer" is not a list`,
    ],
    [
      'a helper',
      html,
      '{{customer}}',
      '{{lookup this "customer"}}',
      `${html}:3: the only helpers are if, unless and each`,
    ],
    [
      'an unknown block',
      html,
      '{{#if gift}} (a gift){{/if}}',
      '{{#with gift}} (a gift){{/with}}',
      `${html}:7: the blocks are`,
    ],
    ['a block parameter', html, '{{#each items}}', '{{#each items as |item|}}', `${html}:6: block parameters`],
    ['a decorator', html, '{{customer}}', '{{* inline "x"}}', `${html}:3: decorators are not available`],
    ['the root', html, '{{customer}}', '{{@root.customer}}', `${html}:3: @root.customer is not available`],
    ['a missing part', html, '{{> title ', '{{> headline ', `${html}:2: there is no part "headline"`],
    [
      'a part for the other half',
      text,
      '{{> prose message}}',
      '{{> title text="x"}}',
      `${text}:6: there is no part "title"`,
    ],
    [
      'a part that contains itself',
      'title.html.hbs',
      '{{text}}',
      '{{> title text=text}}',
      'title.html.hbs:1: part "title" contains itself',
    ],
    [
      'a part parameter that hides a field from its block',
      html,
      '{{#> note}}',
      '{{#> note coupon="x"}}',
      `${html}:12: coupon is also a field`,
    ],
    ['no subject', text, 'Subject: Your order, {{customer}}', 'Hello', `${text}:1: must begin with "Subject: …"`],
    [
      'an empty subject',
      text,
      'Subject: Your order, {{customer}}',
      'Subject: ',
      `${text}:1: must begin with "Subject: …"`,
    ],
    [
      'an unknown field in the subject',
      text,
      'order, {{customer}}',
      'order, {{custmer}}',
      `${text}:1: there is no field "custmer"`,
    ],
    [
      'a multi-line field in the subject',
      text,
      'order, {{customer}}',
      'order, {{message}}',
      `${text}:1: the subject is a header`,
    ],
    [
      'a block in the subject',
      text,
      'order, {{customer}}',
      'order{{#if coupon}}!{{/if}}',
      `${text}:1: the subject is a header`,
    ],
    [
      'an unescaped value in the subject',
      text,
      'order, {{customer}}',
      'order, {{{customer}}}',
      `${text}:1: a value is not escaped`,
    ],
    [
      'a carriage return in the subject',
      text,
      'Your order',
      'Your\rBcc: x@y.example order',
      `${text}:1: the subject is a header`,
    ],
    [
      'a header below the subject',
      text,
      '{{customer}}\n',
      '{{customer}}\nBcc: x@y.example\n',
      `${text}:2: must be empty`,
    ],
    ['a syntax error', html, '{{/layout}}', '', `${html}:`],
  ];

  const fine: [what: string, file: string, from: string, to: string][] = [
    ['a value in a quoted attribute', html, '<ul ', '<ul title="{{customer}}" '],
    ['a value after an attribute that contains a >', html, '<ul ', '<i title="a > b">{{customer}}</i><ul '],
    ...[
      '<img src="{{link}}" alt="{{customer}}">',
      '<img src="https://cdn.example/{{customer}}.png">',
      '<td background="{{link}}">',
      '<a href="mailto:{{customer}}?subject={{coupon}}">',
      '<a href="tel:{{customer}}">',
      '<a href="sms:{{customer}}"><a href="#{{customer}}"><img src="cid:{{customer}}"><v:fill src="{{link}}">',
      '<A HREF="HTTP://x.example?{{customer}}" aria-label="{{customer}}"><IMG SRC="{{link}}#{{customer}}">',
      '{{> button label=7 href="http://x.example"}}{{#each items}}{{#unless @first}}{{#if @index}}{{/if}}{{/unless}}{{/each}}',
      '<a href="{{link}}/orders/{{customer}}{{#if coupon}}?coupon={{coupon}}{{/if}}">',
      '<a href="https://x.example/?to={{link}}">',
      '<a href="{{#if coupon}}{{link}}{{/if}}">',
      '<!--[if mso]><v:roundrect href="{{link}}"><center>{{customer}}</center></v:roundrect><![endif]-->',
      '<!--[if !mso]><!--><a href="{{link}}">{{customer}}</a><!--<![endif]-->',
      '<!--[if !mso]><!-- -->{{customer}}<!--<![endif]-->',
    ].map((form): (typeof fine)[number] => [form, html, '<ul ', `${form}<ul `]),
    ['a field from outside a list', html, '<li>{{name}}', '<li>{{../customer}} {{name}}'],
    [
      'a parameter that the part doesn’t use',
      html,
      '{{> title text="Thank you"}}',
      '{{> title text="Thank you" more=coupon}}',
    ],
  ];

  it.each(wrong)('%s', (_what, file, from, to, problem) => {
    const found = after(file, from, to);
    expect(found.find((each) => each.startsWith(problem)) ?? found).toEqual(expect.stringContaining(problem));
  });

  it.each(fine)('%s is valid', (_what, file, from, to) => {
    expect(after(file, from, to)).toEqual([]);
  });
});
