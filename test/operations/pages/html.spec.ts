import { html, raw } from '../../../libs/pages/src';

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
});
