/*
 * undici refuses a whole response for one malformed header, which curl and browsers accept. The sender would then
 * repeat a request that the receiver has processed. undici has no lenient mode, so the head (the status line and the
 * headers) is repaired before undici parses it.
 */

/** Matches the empty line that ends the headers of a response. */
const headEnd = /\n\r?\n/;
/** Matches the status line of an interim (1xx) response, which another response follows. */
const interim = /^HTTP\/\d\.\d 1\d\d/;
/**
 * Matches the status line of `100 Continue`. Such a response is dropped, because undici takes it for an error, although
 * a client must accept it (RFC 9110, section 15.2).
 */
const unasked = /^HTTP\/\d\.\d 100\b/;
/** Captures the name and value of a header line, and tolerates white space before the colon. */
const field = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+)[ \t]*:(.*)$/s;
/** Matches the characters that a status line or header value must not contain. */
const controlCharacters = /[^\t\x20-\x7e\x80-\xff]/g;
/** The text with which every HTTP response begins. */
const start = 'HTTP/';
/** Matches the complete status line and headers of a final response, if their syntax is strictly valid. */
const wellFormed = /^HTTP\/1\.[01] [2-5][\t\x20-\x7e]*\r\n(?:[\w-]+:[\t\x20-\x7e]*\r\n)*\r\n/;
/** Matches response headers that contain `Content-Length` more than once. */
const twoLengths = /\ncontent-length:.*\ncontent-length:/is;

/** Whether the text starts with a whole final head that needs no repair, as nearly every response does. */
function isFlawless(text: string): boolean {
  const head = wellFormed.exec(text)?.[0];
  return head !== undefined && !twoLengths.test(head);
}

/**
 * Returns a response head without what a strict parser refuses: white space before a colon, control characters, lines
 * that are not headers, bare line feeds, and a repeated `Content-Length`. Lengths that contradict each other remain an
 * error.
 *
 * @param head the status line and headers in Latin-1, including the empty line
 */
function repaired(head: string): string {
  const [statusLine, ...lines] = head.split(/\r?\n/);
  const fields: { readonly name: string; value: string }[] = [];
  for (const line of lines) {
    const [, name, value] = field.exec(line) ?? [];
    const previous = fields.at(-1);
    if (name !== undefined && value !== undefined) {
      fields.push({ name, value });
    } else if (previous && /^[ \t]/.test(line)) {
      // RFC 9112, section 5.2: a folded line continues the previous one.
      previous.value += line;
    }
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
 * Buffers the head (status line and headers) of each response on a socket until it is complete, and repairs it. The
 * connection limits how much is read.
 */
export class ResponseHeads {
  /** Whether a head was changed. The end of such a response is uncertain, so the socket must not be reused. */
  wasRepaired = false;
  /** Whether the next bytes belong to the head of a response, as opposed to its body. */
  #inHead = true;
  /**
   * The part of the response head that has arrived so far. Its first and last characters are also stored separately,
   * because reading them from this string would copy it for each byte that trickles in.
   */
  #held = '';
  /** The first five characters of the buffered head, to check that it begins with `HTTP/`. */
  #first = '';
  /** The last two characters of the buffered head, to find an empty line that spans two chunks. */
  #last = '';

  /** Treats the next bytes as the head of a new response. Call it before each further request on the socket. */
  expect(): void {
    this.#inHead = true;
  }

  /**
   * Takes a chunk from the socket, and repairs the response head in it.
   *
   * @returns the bytes for undici to parse, or null if all of them are buffered
   */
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
      // Pass on what isn't HTTP, so that the parser reports it at once.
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

  /** Returns the buffered part of the head, and empties the buffer. */
  #take(): string {
    const held = this.#held;
    this.#held = '';
    this.#first = '';
    this.#last = '';
    return held;
  }
}
