/** A color as red, green and blue, from 0 to 255. */
export type Color = readonly [red: number, green: number, blue: number];

/** Reads `#rgb` or `#rrggbb`. */
export function readColor(text: string): Color {
  const long = text.length === 4 ? text.replace(/[^#]/g, '$&$&') : text;
  return [1, 3, 5].map((at) => Number.parseInt(long.slice(at, at + 2), 16)) as unknown as Color;
}

export const writeColor = (color: Color): string =>
  `#${color.map((part) => Math.round(part).toString(16).padStart(2, '0')).join('')}`;

/** Contrast ratio of WCAG 2, from 1 to 21. */
export function contrast(one: Color, other: Color): number {
  const [dark, light] = [luminance(one), luminance(other)].sort((a, b) => a - b) as [number, number];
  return (light + 0.05) / (dark + 0.05);
}

/**
 * Mixes two colors.
 *
 * @param share of the second one, from 0 to 1
 */
export const mix = (from: Color, to: Color, share: number): Color =>
  from.map((part, at) => part + (to[at]! - part) * share) as unknown as Color;

/** The first mix on the way from one color to another that has enough contrast to all of `against`, or the last one. */
export function readable(from: Color, to: Color, against: readonly Color[], ratio: number): Color {
  for (let share = 0; share < 1; share += 0.02) {
    // Rounded like the color that is written.
    const mixed = readColor(writeColor(mix(from, to, share)));
    if (against.every((each) => contrast(mixed, each) >= ratio)) return mixed;
  }
  return to;
}

function luminance(color: Color): number {
  const [red, green, blue] = color.map((part) => {
    const share = part / 255;
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
  }) as [number, number, number];
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}
