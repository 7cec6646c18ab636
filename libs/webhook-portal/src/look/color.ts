/** A color as red, green and blue, from 0 to 255. */
export type Color = readonly [red: number, green: number, blue: number];

/** Parses a color that is written as `#rgb` or `#rrggbb`. */
export function readColor(text: string): Color {
  const long = text.length === 4 ? text.replace(/[^#]/g, '$&$&') : text;
  const channel = (start: number): number => Number.parseInt(long.slice(start, start + 2), 16);
  return [channel(1), channel(3), channel(5)];
}

/** Writes a color as `#rrggbb`. */
export const writeColor = (color: Color): string =>
  `#${color.map((part) => Math.round(part).toString(16).padStart(2, '0')).join('')}`;

/** Returns the contrast ratio of two colors as WCAG 2 defines it, from 1 to 21. */
export function contrast(one: Color, other: Color): number {
  const luminances = [luminance(one), luminance(other)];
  return (Math.max(...luminances) + 0.05) / (Math.min(...luminances) + 0.05);
}

/**
 * Mixes two colors.
 *
 * @param share of the second one, from 0 to 1
 */
export function mix(from: Color, to: Color, share: number): Color {
  const channel = (index: 0 | 1 | 2): number => from[index] + (to[index] - from[index]) * share;
  return [channel(0), channel(1), channel(2)];
}

/**
 * Mixes `from` with more and more of `to`, until it has the contrast `ratio` with all colors in `against`. Returns `to`
 * if no mix reaches that ratio.
 */
export function mixUntilReadable(from: Color, to: Color, against: readonly Color[], ratio: number): Color {
  for (let share = 0; share < 1; share += 0.02) {
    // Rounded like the color that is written.
    const mixed = readColor(writeColor(mix(from, to, share)));
    if (against.every((background) => contrast(mixed, background) >= ratio)) return mixed;
  }
  return to;
}

/** Returns the relative luminance of a color as WCAG 2 defines it, from 0 for black to 1 for white. */
function luminance(color: Color): number {
  const [red, green, blue] = color.map((part) => {
    const share = part / 255;
    return share <= 0.04045 ? share / 12.92 : ((share + 0.055) / 1.055) ** 2.4;
  }) as [number, number, number];
  return 0.2126 * red + 0.7152 * green + 0.0722 * blue;
}
