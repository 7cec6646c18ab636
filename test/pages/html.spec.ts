import { asset, bodyView, facts, html, raw, readableText, table } from '../../libs/pages/src';

describe('html', () => {
  it('escapes values in text and attributes', () => {
    const name = `<b title='x' id="y">&`;
    const escaped = '&lt;b title=&#39;x&#39; id=&quot;y&quot;&gt;&amp;';
    expect(String(html`<p title="${name}">${name}</p>`)).toBe(`<p title="${escaped}">${escaped}</p>`);
  });

  it('keeps nested HTML, joins lists and renders nothing for missing values', () => {
    const items = ['a', '<b>'].map((item) => html`<li>${item}</li>`);
    expect(String(html`<ul>${items}</ul>${undefined}${null}${false}${0}${raw('<hr>')}`)).toBe(
      '<ul><li>a</li><li>&lt;b&gt;</li></ul>0<hr>',
    );
  });

  it.each(['value=', 'x value=', '<textarea', 'nothing special'])(
    'shows control characters after a value that ends in %j',
    (ending) => {
      const text = `a\u202eb ${ending}`;
      expect(String(html`<bdi title="${text}">${text}</bdi>`)).not.toContain('\u202e');
      expect(String(html`<p>${raw(ending)}"${text}</p>`)).not.toContain('\u202e');
    },
  );

  it('keeps white space and balanced direction marks', () => {
    const kept = '\t\r\n\u2066a\u2069\u2068a\u2069\u202aa\u202c\u202ba\u202c';
    expect(String(html`${`${kept}\u202ea\u202c\u2067\0`}`)).toBe(`${kept}\\u202ea\\u202c\\u2067\\u0000`);
  });

  it('keeps control characters only in what a form sends back', () => {
    const text = 'a\u202eb';
    const shown = String.raw`a\u202eb`;
    expect(String(html`<input value="${text}-${text}" title="${text}" data-value="${text}" />`)).toBe(
      `<input value="${text}-${text}" title="${shown}" data-value="${shown}" />`,
    );
    expect(String(html`<textarea title="${text}">${[text, text]}</textarea>${text}`)).toBe(
      `<textarea title="${shown}">${text}${text}</textarea>${shown}`,
    );
  });
});

it('indents 12 levels of JSON without changing its values, and leaves other text alone', () => {
  expect(readableText('{"a, \\"b": 1.0,"c":[]}')).toBe('{\n  "a, \\"b": 1.0,\n  "c": []\n}');
  expect(readableText(`${'['.repeat(13)}1,2${']'.repeat(13)}`)).toContain(`\n${' '.repeat(24)}[1, 2]\n`);
  expect(readableText('{a, b}')).toBe('{a, b}');
});

it('shows a body up to its limit, binary ones in hexadecimal, and offers all bytes', () => {
  const texts = { label: '', raw: '', copy: '', copied: '', download: '' };
  const view = (body: string, limit?: number) => String(bodyView(Buffer.from(body, 'latin1'), texts, limit));
  expect(view('abc', 3)).toMatch(/>abc<.*data-copy-body/s);
  expect(view('abcd', 3)).toMatch(/>abc…<.*base64,YWJjZA=="/s);
  expect(view('\xff\x00')).toMatch(/<details open>.*>ff 00<(?!.*data-copy-body)/s);
});

it('leaves out facts without a value, and labels numbers in tables for phones', () => {
  const list = facts([0, '', null, undefined, false as const].map((value) => ['Fact', value]));
  expect(String(list).match(/<dd>.*/g)).toEqual(['<dd>0</dd>']);
  const rows = table('', [{ label: 'A' }, { label: 'B', kind: 'number' }], [{ cells: [] }]);
  expect(String(rows).match(/data-label="\w"/g)).toEqual(['data-label="B"']);
});

it('names an asset after its content, and gives it the type of its extension', () => {
  expect(asset('app', 'css', 'abc')).toMatchObject({ name: 'app-ba7816bf8f01.css', type: 'text/css; charset=utf-8' });
  const types = (['js', 'svg', 'png', 'jpg', 'webp'] as const).map((extension) => asset('a', extension, '').type);
  expect(types).toEqual(['text/javascript; charset=utf-8', 'image/svg+xml', 'image/png', 'image/jpeg', 'image/webp']);
});
