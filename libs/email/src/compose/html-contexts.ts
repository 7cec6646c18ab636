// Escaping is checked by context. Handlebars escapes `{{name}}` for text and quoted attributes only. That doesn't
// protect styles, scripts, comments and event handlers, nor a `href`, where an escaped `javascript:` URL still works.
// So the check determines where in the HTML a value is used. A URL must begin with a `link` field, which is checked, or
// with a fixed scheme and host.

/** The HTML context of a value, which determines whether escaping protects it. */
export type HtmlContext =
  | { readonly is: 'text' }
  | {
      /** A quoted attribute. */
      readonly is: 'attribute';
      readonly tag: string;
      readonly name: string;
      /** The attribute's content in pieces: text, and values by their index. */
      readonly pieces: readonly (string | number)[];
      /** How many pieces come before the first block, and so are always rendered. */
      readonly certain: number;
    }
  /** A comment, style or script, or an unquoted position in a tag. Escaping doesn't protect values there. */
  | { readonly is: 'nowhere' };

/**
 * Matches whole comments, styles and scripts, and tags. Everything between matches is text. A conditional comment is
 * markup for Outlook, so its content is read like the rest.
 */
const markupPattern =
  /<!-->|<!--(?!\[if [^\]\uE000-\uF8FF]*\]>).*?(?:-->|$)|<(style|script)\b.*?(?:<\/\1\s*>|$)|<\/?[a-z](?:"[^"]*"|'[^']*'|[^"'>])*>?/gis;
/** Matches a quoted attribute, and captures its name and its double-quoted or single-quoted value. */
const attributePattern = /([^\s=<>"']+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g;

/**
 * The code of the first placeholder. Each value in a template is replaced with a character of Unicode's private use
 * area.
 */
const firstPlaceholderCode = 0xe000;
/** Matches the placeholders that stand for values. */
const placeholderPattern = /[\uE000-\uF8FF]/g;

/** Collects a template's HTML with a placeholder for each value, to find the HTML context of each value. */
export class HtmlContextScanner {
  /** The template's HTML so far, with a placeholder character for each value. */
  private html = '';
  /** How many values have been appended. */
  private valueCount = 0;
  /** The positions in `html` where a block begins. */
  private readonly blockStarts = new Set<number>();

  /** Appends literal text of the template. */
  appendText(text: string): void {
    this.html += text.replaceAll(placeholderPattern, ' ');
  }

  /** Appends the placeholder for a value, and returns the value's index. */
  appendValue(): number {
    this.html += String.fromCharCode(firstPlaceholderCode + this.valueCount);
    this.valueCount += 1;
    return this.valueCount - 1;
  }

  /** Records that a conditional block or a loop begins at the current position. */
  markBlockStart(): void {
    this.blockStarts.add(this.html.length);
  }

  /** Returns the HTML context of each value, by index. Call it after the whole template has been read. */
  findContexts(): HtmlContext[] {
    const places: HtmlContext[] = Array.from({ length: this.valueCount }, () => ({ is: 'text' }));
    for (const { 0: piece, index: at } of this.html.matchAll(markupPattern)) {
      for (const mark of findValueIndexes(piece)) places[mark] = { is: 'nowhere' };
      if (/^<(?:!--|style\b|script\b)/i.test(piece)) continue;
      const tag = /^<\/?([^\s/>]*)/.exec(piece)![1]!.toLowerCase();
      for (const { 0: whole, 1: name, 2: doubleQuoted, 3: singleQuoted, index } of piece.matchAll(attributePattern)) {
        const value = (doubleQuoted ?? singleQuoted)!;
        const valueStart = at + index + whole.length - value.length - 1;
        const parts = this.splitAttributeValue(value, valueStart);
        for (const mark of findValueIndexes(value)) {
          places[mark] = { is: 'attribute', tag, name: name!.toLowerCase(), ...parts };
        }
      }
    }
    return places;
  }

  /**
   * Splits an attribute's value into text and values, and counts the pieces before the first block.
   *
   * @param start the position of `value` in `html`
   */
  private splitAttributeValue(value: string, start: number): { pieces: (string | number)[]; certain: number } {
    const blockOffsets = [...this.blockStarts].map((at) => at - start).filter((at) => at >= 0 && at < value.length);
    const firstBlockOffset = Math.min(value.length, ...blockOffsets);
    const alwaysRendered = splitAtPlaceholders(value.slice(0, firstBlockOffset));
    const conditional = splitAtPlaceholders(value.slice(firstBlockOffset));
    return { pieces: [...alwaysRendered, ...conditional], certain: alwaysRendered.length };
  }
}

/** Returns the indexes of the values whose placeholders are in the text. */
const findValueIndexes = (text: string): number[] =>
  Array.from(text.matchAll(placeholderPattern), ([mark]) => mark.charCodeAt(0) - firstPlaceholderCode);

/** Splits text at its placeholders, into literal text and the indexes of values. */
const splitAtPlaceholders = (text: string): (string | number)[] =>
  Array.from(text.matchAll(/[\uE000-\uF8FF]|[^\uE000-\uF8FF]+/g), ([piece]) => findValueIndexes(piece)[0] ?? piece);
