import { redactPortalToken, WebhookPortal } from 'nest-deliveries/webhook-portal';
import { PortalLinks } from '../../libs/webhook-portal/src/link/portal-links';
import { PortalAssets } from '../../libs/webhook-portal/src/look/assets';
import { optionsRoot, readEarlyOptions, readLateOptions } from '../../libs/webhook-portal/src/webhook-portal.options';
import { newKeyring } from '../support/webhooks/webhooks-app';

/** Checks the options as the module does at startup, and returns the style sheet. */
function start(given: object): string {
  const options = { name: 'Acme', baseUrl: 'https://acme.example', ...given };
  readEarlyOptions(options);
  const { name, theme, logo } = readLateOptions(options);
  const assets = new PortalAssets(name, theme, logo, optionsRoot);
  return assets.byName(assets.names.style)!.content.toString();
}

it.each([
  [{ baseUrl: 'http://acme.example' }, 'baseUrl must'],
  [{ baseUrl: 'https://acme.example?a' }, 'baseUrl must'],
  [{ baseUrl: 'https://acme.example#a' }, 'baseUrl must'],
  [{ frameAncestors: ['https://acme.example/settings'] }, 'frameAncestors must'],
  [{ frameAncestors: ['*'] }, 'frameAncestors must'],
  [{ path: 'webhooks/:tenant' }, 'path must'],
  [{ session: { guards: [], tenantOf: () => 'acme' } }, 'guards must'],
  [{ logo: 'missing.gif' }, 'must be an SVG'],
  [{ logo: 'missing.PNG' }, 'ENOENT'],
  [{ theme: { radius: '100px' } }, 'radius must'],
  [{ theme: { font: 'Inter; color: red' } }, 'font must'],
  [{ theme: { accent: '#777' } }, /accent must have a contrast.* 4\.4:1/],
  [{ theme: { text: '#767676', surface: '#eee' } }, 'text must have a contrast'],
  [{ texts: { de: { accepted: 'angenommen' } } }, 'needs an object'],
  [{ texts: { de: { accepted: { one: '{cuont}', other: '{count}' } } } }, 'unknown value {cuont}'],
  [{ texts: { de: { accepted: { other: '{{cuont}}' } } } }, 'unknown value {cuont}'],
  [{ texts: { de: { accepted: { other: '{{count}' } } } }, 'has a brace in accepted'],
  [{ texts: { de: { accepted: { other: '{{count, number}}' } } } }, 'has a brace in accepted'],
  [{ texts: { de: { accepted: { other: '{count, plural, one {# da} other {# da}}' } } } }, 'has a brace in accepted'],
])('refuses the options %j', (options, cause) => {
  expect(() => start(options)).toThrow(cause);
});

it('accepts a local address, a nested path, and origins with a wildcard or a port', () => {
  const frameAncestors = ["'self'", 'https://*.acme.example', 'http://localhost:3000'];
  expect(() => start({ baseUrl: 'http://127.0.0.1:3000', path: 'v1.0/my-hooks', frameAncestors })).not.toThrow();
});

it.each([
  [{ accent: '#767676' }, '--accent: light-dark(#767676, #848484)'],
  [{ accent: '#00F' }, '--accent-text: light-dark(#ffffff, #000000)'],
  [{ border: '#123', dark: { border: '#456' } }, '--border: light-dark(#123, #456)'],
  [{ background: '#eee', dark: false }, '--background: light-dark(#eee, #eee)'],
  [{ background: '#eee' }, /--surface: light-dark\(#e5e6e6.*--dim: light-dark\(#62656c.*#7e8086/s],
  [{ radius: '0.25rem', font: 'Inter,Open Sans' }, /--radius: 0.25rem;\s+--font: "Inter", "Open Sans", system-ui/],
])('derives readable styles from the theme %j', (theme, css) => {
  const variables = start({ theme }).match(/:root \{[^}]*--accent:[^}]*/g)!;
  expect(variables.at(-1)).toMatch(css);
});

describe('a link', () => {
  const links = new PortalLinks(newKeyring());

  it('takes a tenant of up to 128 visible characters or an integer, and only a known time zone', () => {
    const routes = { pathOf: String, modulePath: '' } as never;
    const portal = new WebhookPortal(links, routes, { baseUrl: 'https://acme.example' });
    expect(() => ['!'.padEnd(128, '~'), 42].map((tenant) => portal.link({ tenant }))).not.toThrow();
    for (const tenant of ['', 'a b', 'é', 'x'.repeat(129)]) {
      expect(() => portal.link({ tenant })).toThrow('tenant must');
    }
    expect(() => portal.link({ tenant: 'acme', timeZone: 'Mars' })).toThrow('timeZone must');
  });

  it('is renewed in its last half hour', () => {
    const visit = { tenant: 'acme', rights: 'look', openedAt: Date.now() } as const;
    const isRenewed = (minutes: number) => links.needsRenewal({ ...visit, endsAt: Date.now() + minutes * 60_000 });
    expect([29, 31].map(isRenewed)).toEqual([true, false]);
  });

  it('is redacted in any letter case, wherever it occurs', () => {
    expect(redactPortalToken('/LINK/a/b/c/d?x /link/a/b/c/d y')).toBe('/link/***?x /link/*** y');
  });
});
