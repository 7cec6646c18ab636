/*
 * undici refuses a whole response for one malformed header, which curl and browsers accept. The sender would then
 * repeat a request that the receiver has processed. undici has no lenient mode, so the head (the status line and the
 * headers) is repaired before undici parses it.
 */

/** Matches the empty line that ends the headers of a response. */
const headEndPattern = /\n\r?\n/;
/** Matches the status line of an interim (1xx) response, which another response follows. */
const interimStatusPattern = /^HTTP\/\d\.\d 1\d\d/;
/**
 * Matches the status line of `100 Continue`. Such a response is dropped, because undici takes it for an error, although
 * a client must accept it (RFC 9110, section 15.2).
 */
const continueStatusPattern = /^HTTP\/\d\.\d 100\b/;
/** Captures the name and value of a header line, and tolerates white space before the colon. */
const headerLinePattern = /^([!#$%&'*+.^_`|~0-9A-Za-z-]+)[ \t]*:(.*)$/s;
/** Matches the characters that a status line or header value must not contain. */
const controlCharacters = /[^\t\x20-\x7e\x80-\xff]/g;
/** The text with which every HTTP response begins. */
const statusLinePrefix = 'HTTP/';
/** Matches the complete status line and headers of a final response, if their syntax is strictly valid. */
const wellFormedHeadPattern = /^HTTP\/1\.[01] [2-5][\t\x20-\x7e]*\r\n(?:[\w-]+:[\t\x20-\x7e]*\r\n)*\r\n/;
/** Matches response headers that contain `Content-Length` more than once. */
const repeatedLengthPattern = /\ncontent-length:.*\ncontent-length:/is;

/** Whether the text starts with a whole final head that needs no repair, as nearly every response does. */
function startsWithValidHead(text: string): boolean {
  const head = wellFormedHeadPattern.exec(text)?.[0];
  return head !== undefined && !repeatedLengthPattern.test(head);
}

/**
 * Returns a response head without what a strict parser refuses: white space before a colon, control characters, lines
 * that are not headers, bare line feeds, and a repeated `Content-Length`. Lengths that contradict each other remain an
 * error.
 *
 * @param head the status line and headers in Latin-1, including the empty line
 */
function repairHead(head: string): string {
  const [statusLine, ...lines] = head.split(/\r?\n/);
  const fields: { readonly name: string; value: string }[] = [];
  for (const line of lines) {
    const [, name, value] = headerLinePattern.exec(line) ?? [];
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
export class ResponseHeadRepairer {
  /** Whether a head was changed. The end of such a response is uncertain, so the socket must not be reused. */
  wasRepaired = false;
  /** Whether the next bytes belong to the head of a response, as opposed to its body. */
  #inHead = true;
  /**
   * The part of the response head that has arrived so far. Its first and last characters are also stored separately,
   * because reading them from this string would copy it for each byte that trickles in.
   */
  #buffered = '';
  /** The first five characters of the buffered head, to check that it begins with `HTTP/`. */
  #firstCharacters = '';
  /** The last two characters of the buffered head, to find an empty line that spans two chunks. */
  #lastCharacters = '';

  /** Treats the next bytes as the head of a new response. Call it before each further request on the socket. */
  expectNextResponse(): void {
    this.#inHead = true;
  }

  /**
   * Takes a chunk from the socket, and repairs the response head in it.
   *
   * @returns the bytes for undici to parse, or null if all of them are buffered
   */
  repairChunk(chunk: Buffer): Buffer | null {
    if (!this.#inHead) return chunk;
    let rest = chunk.toString('latin1');
    if (this.#firstCharacters === '' && startsWithValidHead(rest)) {
      this.#inHead = false;
      return chunk;
    }
    let output = '';
    while (this.#inHead) {
      this.#firstCharacters += rest.slice(0, statusLinePrefix.length - this.#firstCharacters.length);
      // Pass on what isn't HTTP, so that the parser reports it at once.
      if (!statusLinePrefix.startsWith(this.#firstCharacters)) {
        output += this.#takeBuffered();
        this.#inHead = false;
        break;
      }
      const searched = this.#lastCharacters + rest;
      const end = headEndPattern.exec(searched);
      if (!end) {
        this.#buffered += rest;
        this.#lastCharacters = searched.slice(-2);
        return output === '' ? null : Buffer.from(output, 'latin1');
      }
      const length = end.index + end[0].length - this.#lastCharacters.length;
      const head = this.#takeBuffered() + rest.slice(0, length);
      const repairedHead = repairHead(head);
      this.wasRepaired ||= repairedHead !== head;
      this.#inHead = interimStatusPattern.test(head);
      if (!continueStatusPattern.test(head)) output += repairedHead;
      rest = rest.slice(length);
    }
    return Buffer.from(output + rest, 'latin1');
  }

  /** Returns the buffered part of the head, and empties the buffer. */
  #takeBuffered(): string {
    const buffered = this.#buffered;
    this.#buffered = '';
    this.#firstCharacters = '';
    this.#lastCharacters = '';
    return buffered;
  }
}
