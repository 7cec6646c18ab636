import { readFileSync } from 'node:fs';
import { extname } from 'node:path';
import { asset, type Asset, html, isAssetExtension, theme as shared } from '../../../pages/src';
import type { OptionPath } from '../../../options/src';
import { script } from './script.generated';
import { style } from './style';
import { type ResolvedTheme, themeCss } from './theme';

/** The file names of the portal's assets, each with the hash of its content. */
export interface AssetNames {
  readonly style: string;
  readonly script: string;
  readonly logo: string | undefined;
  /** The image in the browser's tab. */
  readonly icon: string;
}

/** The static files that the portal's pages load: style sheet, script, and logo or icon. */
export class PortalAssets {
  /** The file names of the portal's style sheet, script, logo and icon. */
  readonly names: AssetNames;
  private readonly assetsByName: ReadonlyMap<string, Asset>;

  /** @throws for a theme without contrast, or a logo that can't be read */
  constructor(name: string, theme: ResolvedTheme, logo: string | undefined, at: OptionPath) {
    const sheet = asset('portal', 'css', shared + themeCss(theme, at.at('theme')) + style);
    const code = asset('portal', 'js', script);
    const image = logo === undefined ? undefined : readLogo(logo, at.at('logo'));
    const icon = image ?? asset('icon', 'svg', letterIcon(name, theme.accent));
    this.names = { style: sheet.name, script: code.name, logo: image?.name, icon: icon.name };
    this.assetsByName = new Map([sheet, code, icon].map((file) => [file.name, file]));
  }

  byName(name: string): Asset | undefined {
    return this.assetsByName.get(name);
  }
}

/** An icon with the first letter of the application's name. */
const letterIcon = (name: string, color = '#16181d'): string =>
  html`<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 32 32"><rect width="32" height="32" rx="7" fill="${color}"/><text x="16" y="23" font-family="system-ui, sans-serif" font-size="20" font-weight="700" text-anchor="middle" fill="#fff">${Array.from(name)[0]}</text></svg>`.toString();

function readLogo(path: string, at: OptionPath): Asset {
  const extension = extname(path).slice(1).toLowerCase();
  if (!isAssetExtension(extension)) return at.refuse(path, 'must be an SVG, PNG, JPG or WebP file', 'Convert it');
  try {
    return asset('logo', extension, readFileSync(path));
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    return at.refuse(path, `can't be read (${code})`, 'Give an absolute path, such as join(__dirname, "logo.svg")');
  }
}
