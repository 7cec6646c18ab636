/*
 * undici refuses a whole response for one malformed header, which curl and browsers accept. The sender would then repeat a request that
 * the receiver has processed. undici has no lenient mode, so the head is repaired before undici parses it.
 */

const headEnd = /\n\r?\n/;
const interim = /^HTTP\/\d\.\d 1\d\d/;
/** undici takes it for an error, although a client must accept it (RFC 9110, section 15.2). */
const unasked = /^HTTP\/\d\.\d 100\b/;
const field = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+)[ \t]*:(.*)$/s;
const controlCharacters = /[^\t\x20-\x7e\x80-\xff]/g;
const start = 'HTTP/';
const wellFormed = /^HTTP\/1\.[01] [2-5][\t\x20-\x7e]*\r\n(?:[\w-]+:[\t\x20-\x7e]*\r\n)*\r\n/;
const twoLengths = /\ncontent-length:.*\ncontent-length:/is;

/** Whether the text starts with a whole final head that needs no repair, as nearly every response does. */
function isFlawless(text: string): boolean {
  const head = wellFormed.exec(text)?.[0];
  return head !== undefined && !twoLengths.test(head);
}

/**
 * Removes what a strict parser refuses: white space before a colon, control characters, lines that are no headers, bare
 * line feeds, and a repeated `Content-Length`. Lengths that contradict each other remain an error.
 *
 * @param head Latin-1, including the empty line
 */
function repaired(head: string): string {
  const [statusLine, ...lines] = head.split(/\r?\n/);
  const fields: { readonly name: string; value: string }[] = [];
  for (const line of lines) {
    const [, name, value] = field.exec(line) ?? [];
    if (name !== undefined) fields.push({ name, value: value! });
    // RFC 9112, section 5.2: a folded line continues the previous one.
    else if (/^[ \t]/.test(line) && fields.length > 0) fields.at(-1)!.value += line;
  }
  const lengths = new Set<string>();
  let text = `${statusLine!.replace(controlCharacters, ' ')}\r\n`;
  for (const { name, value } of fields) {
    if (name.toLowerCase() === 'content-length') {
      if (lengths.has(value.trim())) continue;
      lengths.add(value.trim());
    }
    text += `${name}:${value.replace(controlCharacters, ' ')}\r\n`;
  }
  return `${text}\r\n`;
}

/**
 * Holds back the head of a socket's response until it is complete, and repairs it. The connection limits how much is
 * read.
 */
export class ResponseHeads {
  /** Whether a head was changed. The end of such a response is uncertain, so the socket must not be reused. */
  wasRepaired = false;
  #inHead = true;
  /**
   * The incomplete head, and its first and last characters. Reading them from the whole would copy it for each byte
   * that trickles in.
   */
  #held = '';
  #first = '';
  #last = '';

  /** Call before each further request. */
  expect(): void {
    this.#inHead = true;
  }

  /** @returns the bytes to parse; null if all are held back */
  pass(chunk: Buffer): Buffer | null {
    if (!this.#inHead) return chunk;
    let rest = chunk.toString('latin1');
    if (this.#first === '' && isFlawless(rest)) {
      this.#inHead = false;
      return chunk;
    }
    let passed = '';
    while (this.#inHead) {
      this.#first += rest.slice(0, start.length - this.#first.length);
      // The parser reports at once what isn't HTTP.
      if (!start.startsWith(this.#first)) {
        passed += this.#take();
        this.#inHead = false;
        break;
      }
      const searched = this.#last + rest;
      const end = headEnd.exec(searched);
      if (!end) {
        this.#held += rest;
        this.#last = searched.slice(-2);
        return passed === '' ? null : Buffer.from(passed, 'latin1');
      }
      const length = end.index + end[0].length - this.#last.length;
      const head = this.#take() + rest.slice(0, length);
      const clean = repaired(head);
      this.wasRepaired ||= clean !== head;
      this.#inHead = interim.test(head);
      if (!unasked.test(head)) passed += clean;
      rest = rest.slice(length);
    }
    return Buffer.from(passed + rest, 'latin1');
  }

  #take(): string {
    const held = this.#held;
    this.#held = this.#first = this.#last = '';
    return held;
  }
}
