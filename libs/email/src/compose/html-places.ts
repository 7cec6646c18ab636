/** The HTML context of a value, which determines whether escaping protects it. */
export type HtmlPlace =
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
const notText =
  /<!-->|<!--(?!\[if [^\]\uE000-\uF8FF]*\]>).*?(?:-->|$)|<(style|script)\b.*?(?:<\/\1\s*>|$)|<\/?[a-z](?:"[^"]*"|'[^']*'|[^"'>])*>?/gis;
/** Matches a quoted attribute, and captures its name and its double-quoted or single-quoted value. */
const attribute = /([^\s=<>"']+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g;

/**
 * The code of the first placeholder. Each value in a template is replaced with a character of Unicode's private use
 * area.
 */
const firstMark = 0xe000;
/** Matches the placeholders that stand for values. */
const marks = /[\uE000-\uF8FF]/g;

/** Collects a template's HTML with a placeholder for each value, to find out in which HTML context each value is used. */
export class HtmlPlaces {
  private html = '';
  /** How many values have been appended. */
  private values = 0;
  /** The positions in `html` where a block begins. */
  private readonly branches = new Set<number>();

  /** Appends literal text of the template. */
  content(text: string): void {
    this.html += text.replaceAll(marks, ' ');
  }

  /** Appends the placeholder for a value, and returns the value's index. */
  value(): number {
    this.html += String.fromCharCode(firstMark + this.values);
    this.values += 1;
    return this.values - 1;
  }

  /** Records that a conditional block or a loop begins at the current position. */
  branch(): void {
    this.branches.add(this.html.length);
  }

  /** Returns the HTML context of each value, by index. Call it after the whole template has been read. */
  places(): HtmlPlace[] {
    const places: HtmlPlace[] = Array.from({ length: this.values }, () => ({ is: 'text' }));
    for (const { 0: piece, index: at } of this.html.matchAll(notText)) {
      for (const mark of marksIn(piece)) places[mark] = { is: 'nowhere' };
      if (/^<(?:!--|style\b|script\b)/i.test(piece)) continue;
      const tag = /^<\/?([^\s/>]*)/.exec(piece)![1]!.toLowerCase();
      for (const { 0: whole, 1: name, 2: doubleQuoted, 3: singleQuoted, index } of piece.matchAll(attribute)) {
        const value = (doubleQuoted ?? singleQuoted)!;
        const valueStart = at + index + whole.length - value.length - 1;
        const parts = this.partsOf(value, valueStart);
        for (const mark of marksIn(value)) places[mark] = { is: 'attribute', tag, name: name!.toLowerCase(), ...parts };
      }
    }
    return places;
  }

  /**
   * Splits an attribute's value into text and values, and counts the pieces before the first block.
   *
   * @param start the position of `value` in `html`
   */
  private partsOf(value: string, start: number): { pieces: (string | number)[]; certain: number } {
    const blockOffsets = [...this.branches].map((at) => at - start).filter((at) => at >= 0 && at < value.length);
    const firstBlockOffset = Math.min(value.length, ...blockOffsets);
    const alwaysRendered = piecesOf(value.slice(0, firstBlockOffset));
    const conditional = piecesOf(value.slice(firstBlockOffset));
    return { pieces: [...alwaysRendered, ...conditional], certain: alwaysRendered.length };
  }
}

/** Returns the indexes of the values whose placeholders are in the text. */
const marksIn = (text: string): number[] =>
  Array.from(text.matchAll(marks), ([mark]) => mark.charCodeAt(0) - firstMark);

/** Splits text at its placeholders, into literal text and the indexes of values. */
const piecesOf = (text: string): (string | number)[] =>
  Array.from(text.matchAll(/[\uE000-\uF8FF]|[^\uE000-\uF8FF]+/g), ([piece]) => marksIn(piece)[0] ?? piece);
