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
const attribute = /([^\s=<>"']+)\s*=\s*(?:"([^"]*)"|'([^']*)')/g;

/** Each value is replaced with a character of the Unicode private use area. */
const firstMark = 0xe000;
const marks = /[\uE000-\uF8FF]/g;

/** The HTML of a template, with a mark in place of each value. */
export class HtmlPlaces {
  private html = '';
  private values = 0;
  /** Positions in `html` where a block begins or ends. */
  private readonly branches = new Set<number>();

  content(text: string): void {
    this.html += text.replaceAll(marks, ' ');
  }

  /** @returns the index of the value */
  value(): number {
    this.html += String.fromCharCode(firstMark + this.values);
    this.values += 1;
    return this.values - 1;
  }

  branch(): void {
    this.branches.add(this.html.length);
  }

  /** The context of each value, by index. Call it after the whole template has been read. */
  places(): HtmlPlace[] {
    const places: HtmlPlace[] = Array.from({ length: this.values }, () => ({ is: 'text' }));
    for (const { 0: piece, index: at } of this.html.matchAll(notText)) {
      for (const mark of marksIn(piece)) places[mark] = { is: 'nowhere' };
      if (/^<(?:!--|style\b|script\b)/i.test(piece)) continue;
      const tag = /^<\/?([^\s/>]*)/.exec(piece)![1]!.toLowerCase();
      for (const { 0: whole, 1: name, 2: double, 3: single, index } of piece.matchAll(attribute)) {
        const value = (double ?? single)!;
        const parts = this.partsOf(value, at + index + whole.length - value.length - 1);
        for (const mark of marksIn(value)) places[mark] = { is: 'attribute', tag, name: name!.toLowerCase(), ...parts };
      }
    }
    return places;
  }

  /** @param start the position of `value` in `html` */
  private partsOf(value: string, start: number): { pieces: (string | number)[]; certain: number } {
    const inside = [...this.branches].map((at) => at - start).filter((at) => at >= 0 && at < value.length);
    const cut = Math.min(value.length, ...inside);
    const [certain, rest] = [piecesOf(value.slice(0, cut)), piecesOf(value.slice(cut))];
    return { pieces: [...certain, ...rest], certain: certain.length };
  }
}

const marksIn = (text: string): number[] =>
  Array.from(text.matchAll(marks), ([mark]) => mark.charCodeAt(0) - firstMark);

const piecesOf = (text: string): (string | number)[] =>
  Array.from(text.matchAll(/[\uE000-\uF8FF]|[^\uE000-\uF8FF]+/g), ([piece]) => marksIn(piece)[0] ?? piece);
