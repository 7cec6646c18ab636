import { html, raw } from '../../libs/pages/src';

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
