// Colors that a theme leaves out are derived from the others, with enough contrast for text.
import { byDefault, either, type Given, nested, type OptionPath, type Resolved, text } from '../../../options/src';
import { palette } from '../../../pages/src';
import { type Color, contrast, mix, mixUntilReadable, readColor, writeColor } from './color';

/** The rule for a color option of the theme. */
const colorRule = text(
  /^#([0-9a-f]{3}|[0-9a-f]{6})$/i,
  'must be a color such as #3a5bdc',
  'Write it as #rgb or #rrggbb',
);

/** The color options that a theme can set for light mode, and again for dark mode. */
const colors = {
  /** The main buttons. Needs a contrast of 4.5:1 with `background`. */
  accent: colorRule,
  background: colorRule,
  /** Background of code and notices. */
  surface: colorRule,
  text: colorRule,
  /** Lines between rows and around lists. */
  border: colorRule,
};

/** The rules for the portal's option `theme`. */
export const themeOptions = {
  ...colors,
  /** Corner radius of buttons, fields and lists, such as `'6px'`. */
  radius: text(/^(0|\d{1,2}(\.\d+)?(px|rem))$/, 'must be a length such as 6px', 'Write px or rem'),
  /** Names of installed fonts, such as `'Inter, Arial'`. Default: the font of the operating system. */
  font: text(
    /^[\w -]+(, ?[\w -]+)*$/,
    'must be names of fonts, separated by commas',
    "Write, for example, 'Inter, Arial'",
  ),
  /** Colors for dark mode, or `false` if your application has none. Default: `accent` is made lighter. */
  dark: byDefault({}, either(false, nested(colors))),
};

/** The colors, corners and font of the portal. */
export interface PortalTheme extends Given<typeof themeOptions> {}

export type ResolvedTheme = Resolved<typeof themeOptions>;

type Colors = Given<typeof colors>;
type ColorName = keyof typeof palette;

const white: Color = [255, 255, 255];
const black: Color = [0, 0, 0];

/**
 * Returns the CSS that overrides the variables of the shared style sheet. Colors that the theme doesn't set are
 * derived, so that text on them stays readable.
 *
 * @throws if a color has too little contrast
 */
export function themeCss(theme: ResolvedTheme, at: OptionPath): string {
  const { radius, font, dark } = theme;
  const light = completePalette(theme, 0, at);
  // An accent that was chosen for a light background becomes lighter.
  const lighter = (backgrounds: readonly Color[]): string | undefined =>
    theme.accent && writeColor(mixUntilReadable(readColor(theme.accent), white, backgrounds, 4.5));
  const darkColors = dark === false ? light : completePalette(dark, 1, at.at('dark'), lighter);
  const names = Object.keys(palette) as ColorName[];
  const family = font && [...font.split(/, ?/).map((name) => `"${name}"`), 'system-ui', 'sans-serif'].join(', ');
  return `:root {
${dark === false ? '  color-scheme: light;\n' : ''}${radius ? `  --radius: ${radius};\n` : ''}${family ? `  --font: ${family};\n` : ''}${names
    .map((name) => `  --${name}: light-dark(${light[name]}, ${darkColors[name]});\n`)
    .join('')}}
`;
}

/**
 * Returns all colors of light or dark mode: those that the theme sets, and defaults or derived colors for the rest.
 *
 * @param mode 0 for light, 1 for dark
 * @param accentFor derives the accent from the backgrounds, if the theme sets none for this mode
 */
function completePalette(
  given: Colors,
  mode: 0 | 1,
  at: OptionPath,
  accentFor?: (backgrounds: readonly Color[]) => string | undefined,
): Record<ColorName, string> {
  const defaults = Object.fromEntries(Object.entries(palette).map(([name, pair]) => [name, pair[mode]])) as Record<
    ColorName,
    string
  >;
  const { background = defaults.background, text: textColor = defaults.text } = given;
  const usesDefaults = given.background === undefined && given.text === undefined && given.surface === undefined;
  const backgroundColor = readColor(background);
  const surface =
    given.surface ?? (usesDefaults ? defaults.surface : writeColor(mix(backgroundColor, readColor(textColor), 0.04)));
  const backgrounds = [backgroundColor, readColor(surface)];
  const accent = given.accent ?? accentFor?.(backgrounds) ?? (usesDefaults ? defaults.accent : textColor);
  requireContrast(textColor, backgrounds, 'background and surface', at.at('text'));
  requireContrast(accent, [backgroundColor], 'background', at.at('accent'));
  const readableColor = (from: Color, ratio: number): string =>
    writeColor(mixUntilReadable(from, readColor(textColor), backgrounds, ratio));
  const faded = (share: number): Color => mix(readColor(textColor), backgroundColor, share);
  const derived = usesDefaults
    ? {}
    : {
        dim: readableColor(faded(0.45), 4.6),
        // Borders of fields need 3:1.
        control: readableColor(faded(0.6), 3.1),
        border: writeColor(faded(0.87)),
        good: readableColor(readColor(defaults.good), 4.6),
        warn: readableColor(readColor(defaults.warn), 4.6),
        bad: readableColor(readColor(defaults.bad), 4.6),
      };
  return {
    ...defaults,
    ...derived,
    background,
    surface,
    text: textColor,
    accent,
    'accent-text': writeColor(contrast(readColor(accent), white) >= 4.5 ? white : black),
    ...(given.border && { border: given.border }),
  };
}

/** Refuses a color option whose contrast with one of the backgrounds is below 4.5:1. */
function requireContrast(value: string, backgrounds: readonly Color[], names: string, at: OptionPath): void {
  const ratio = Math.min(...backgrounds.map((background) => contrast(readColor(value), background)));
  if (ratio >= 4.5) return;
  const rule = `must have a contrast of at least 4.5:1 with ${names}; it has ${(Math.floor(ratio * 10) / 10).toFixed(1)}:1`;
  at.refuse(value, rule, 'Choose a darker or lighter color');
}
