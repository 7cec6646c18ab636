// Content types are derived from fields. Types don't exist at runtime, but templates and contents must be checked then.
// So a kind declares its fields as values. They determine the type of its content, and are used to check templates at
// startup, and contents before sending.
//
// A kind defines the whole message. Choosing a template by name, or passing the subject when sending, would show typos
// only at runtime and define a message in two places.
import { EmailKindError, InvalidEmailError } from '../errors';
import { toSingleLine, stripControlCharacters } from './clean';

/**
 * A kind of message. Its name is that of its templates (`<name>.text.hbs` and `<name>.html.hbs`). The type of its
 * content is derived from its fields.
 */
export interface EmailKind<F extends Fields = Fields> {
  readonly name: string;
  readonly fields: F;
  /** The function that renders a kind without templates. */
  readonly render?: (content: never, reader: EmailReader) => RenderedEmail | Promise<RenderedEmail>;
  /** The content that the preview shows. */
  readonly example?: Readonly<Record<string, unknown>>;
}

/** The result of a kind's own `render`: a subject, and HTML, text or both. Escape users' text in `html` yourself. */
export interface RenderedEmail {
  readonly subject: string;
  readonly html?: string;
  readonly text?: string;
}

/** What a kind's own `render` knows about the recipient. */
export interface EmailReader {
  /** The `language` of the message as a tag such as `pt-BR`, or else that of the module. */
  readonly language: string;
}

/** Optional parts of a message kind. */
export interface EmailKindOptions<F extends Fields> {
  /**
   * Renders the message instead of templates, for example with React Email or MJML. The content was checked against the
   * fields.
   */
  readonly render?: (content: ValuesOf<F>, reader: EmailReader) => RenderedEmail | Promise<RenderedEmail>;
  /** The content that the preview shows. Default: a placeholder for each field. */
  readonly example?: ValuesOf<F>;
}

/** The content type of a message kind. */
export type ContentOf<Kind extends EmailKind> = ValuesOf<Kind['fields']>;

/**
 * Declares a kind of message.
 *
 * @param name the name of its templates: `[a-z][a-z0-9-]{0,63}`
 * @throws EmailKindError
 */
export function emailKind<const F extends Fields>(
  name: string,
  fields: F,
  options: EmailKindOptions<NoInfer<F>> = {},
): EmailKind<F> {
  if (typeof name !== 'string' || !/^[a-z][a-z0-9-]{0,63}$/.test(name)) {
    const got = typeof name === 'string' ? JSON.stringify(name) : `something of type ${typeof name}`;
    throw new EmailKindError(
      `The name of an email kind must be 1 to 64 characters of a-z, 0-9 and -, beginning with a letter; got ${got}.`,
    );
  }
  if (typeof fields !== 'object' || fields === null || Array.isArray(fields)) {
    throw new EmailKindError(
      `Email kind "${name}": fields must be an object. Write { total: field.text }, or {} for none.`,
    );
  }
  const invalidName = Object.keys(fields).find((fieldName) => !/^[a-z]\w*$/.test(fieldName));
  if (invalidName !== undefined) {
    throw new EmailKindError(
      `Email kind "${name}": field names must be letters, digits and _, beginning with a lowercase letter; got ${JSON.stringify(invalidName)}.`,
    );
  }
  const { render, example, ...others } = { ...options };
  if (
    Object.keys(others).length > 0 ||
    typeof options !== 'object' ||
    !['function', 'undefined'].includes(typeof render)
  ) {
    throw new EmailKindError(`Email kind "${name}": options must be { render, example }, where render is a function.`);
  }
  try {
    if (example !== undefined) readContent(fields, example, 'example');
  } catch (error) {
    const { path, rule } = error as InvalidEmailError;
    throw new EmailKindError(`Email kind "${name}": ${path} ${rule}.`);
  }
  return { name, fields, ...(render && { render }), ...(example && { example }) };
}

/** The type of a value in a template. */
export type Field =
  | { readonly is: 'text' }
  | { readonly is: 'number' }
  | { readonly is: 'prose' }
  | { readonly is: 'link' }
  | { readonly is: 'flag' }
  | { readonly is: 'list'; readonly of: Fields }
  | { readonly is: 'optional'; readonly of: Exclude<Field, { is: 'optional' }> };

/** The fields of a message kind or of a list's items, by name. */
export type Fields = Readonly<Record<string, Field>>;

/** The field types for message kinds. */
export const field = {
  /** One line of text, so it can be used in the subject. Tabs and line breaks become spaces. */
  text: { is: 'text' },
  /** A number, shown as JavaScript writes it. For other formats, use text. */
  number: { is: 'number' },
  /** Text with paragraphs, separated by empty lines. Templates get a list of paragraphs, each a list of lines. */
  prose: { is: 'prose' },
  /** An absolute `https:` or `http:` URL. The only field type that may begin a `href` or `src`. */
  link: { is: 'link' },
  /** A boolean, for `{{#if}}`. */
  flag: { is: 'flag' },
  /** A list of objects with their own fields, for `{{#each}}`. */
  list: <F extends Fields>(of: F) => ({ is: 'list', of }) as const,
  /** May be absent; test it with `{{#if}}`. */
  optional: <F extends Exclude<Field, { is: 'optional' }>>(of: F): { readonly is: 'optional'; readonly of: F } => ({
    is: 'optional',
    of,
  }),
} as const satisfies Record<string, Field | ((of: never) => Field)>;

/** The type of a field's value. */
export type ValueOf<F extends Field> = F extends { is: 'optional'; of: infer Inner extends Field }
  ? ValueOf<Inner> | null | undefined
  : F extends { is: 'list'; of: infer Inner extends Fields }
    ? readonly ValuesOf<Inner>[]
    : F extends { is: 'flag' }
      ? boolean
      : F extends { is: 'number' }
        ? number
        : string;

/** The names of the fields that are declared with `field.optional`. */
type OptionalNames<F extends Fields> = {
  [Name in keyof F]: F[Name] extends { is: 'optional' } ? Name : never;
}[keyof F];

/** The type of an object with these fields. */
export type ValuesOf<F extends Fields> = {
  readonly [Name in Exclude<keyof F, OptionalNames<F>>]: ValueOf<F[Name]>;
} & { readonly [Name in OptionalNames<F>]?: ValueOf<F[Name]> };

/** The values of a message's fields, after they have been checked and cleaned. */
type CheckedContent = Readonly<Record<string, unknown>>;

/** The data that a template gets. Absent fields are null; prose is a list of paragraphs, each a list of lines. */
export type TemplateView = Readonly<Record<string, unknown>>;

/**
 * Checks a message's content against the fields of its kind, and cleans it.
 *
 * @param path of the content, for errors
 * @throws InvalidEmailError that names the field and the rule, never the value
 */
export function readContent(fields: Fields, content: unknown, path = 'content'): CheckedContent {
  if (typeof content !== 'object' || content === null || Array.isArray(content)) {
    throw new InvalidEmailError(path, 'must be an object with the fields of its kind');
  }
  const values = content as Record<string, unknown>;
  const unknown = Object.keys(values).find((name) => !Object.hasOwn(fields, name));
  if (unknown !== undefined) {
    throw new InvalidEmailError(
      `${path}.${unknown}`,
      `is not a field of its kind; fields are: ${Object.keys(fields).join(', ')}`,
    );
  }
  return Object.fromEntries(
    Object.entries(fields).map(([name, kind]) => [name, readFieldValue(kind, values[name], `${path}.${name}`)]),
  );
}

/** Converts checked content to the data that a template gets. */
export const toTemplateView = (fields: Fields, content: CheckedContent): TemplateView =>
  Object.fromEntries(Object.entries(fields).map(([name, kind]) => [name, toTemplateValue(kind, content[name])]));

/** Converts the value of one field to the form that a template gets. */
function toTemplateValue(kind: Field, value: unknown): unknown {
  if (kind.is === 'optional') return value === undefined || value === null ? null : toTemplateValue(kind.of, value);
  if (kind.is === 'list') return (value as CheckedContent[]).map((item) => toTemplateView(kind.of, item));
  return kind.is === 'prose' ? splitParagraphs(value as string) : value;
}

/** Checks the value of one field against its type, and cleans it. */
function readFieldValue(kind: Field, value: unknown, path: string): unknown {
  switch (kind.is) {
    case 'optional':
      // An empty form field is no link.
      if (value === '' && kind.of.is === 'link') return null;
      return value === undefined || value === null ? value : readFieldValue(kind.of, value, path);
    case 'list':
      if (!Array.isArray(value)) throw new InvalidEmailError(path, 'must be a list');
      return value.map((item, index) => readContent(kind.of, item, `${path}[${index}]`));
    case 'flag':
      if (typeof value !== 'boolean') throw new InvalidEmailError(path, 'must be true or false');
      return value;
    case 'number':
      if (!Number.isFinite(value)) throw new InvalidEmailError(path, 'must be a number');
      return value;
    case 'link':
      return readLink(encodeLink(value), path);
    case 'prose':
      return stripControlCharacters(readText(value, path));
    case 'text':
      return toSingleLine(readText(value, path));
  }
}

/**
 * Returns a text or a number as a string.
 *
 * @throws InvalidEmailError for any other value
 */
export function readText(value: unknown, path: string): string {
  if (typeof value === 'string' || typeof value === 'bigint' || Number.isFinite(value)) return String(value);
  throw new InvalidEmailError(path, 'must be text');
}

/** Encodes spaces and similar characters in a link, as a browser does. Other links stay as they are written. */
function encodeLink(value: unknown): unknown {
  try {
    return typeof value === 'string' && /[\s\p{Cc}<>"]/u.test(value) ? new URL(value.trim()).href : value;
  } catch {
    return value;
  }
}

/**
 * Checks a link and returns it unchanged.
 *
 * @throws InvalidEmailError unless it is an absolute URL with one of the protocols
 */
export function readLink(value: unknown, path: string, protocols: readonly string[] = ['https:', 'http:']): string {
  // Reject whitespace first: the URL parser drops tabs and line breaks, so the text sent would differ from the URL
  // checked.
  if (typeof value === 'string' && !/[\s\p{Cc}<>"]/u.test(value)) {
    try {
      if (protocols.includes(new URL(value).protocol)) return value;
    } catch {
      // Not `URL.canParse`: in Node 20 it returns false for URLs with Latin-1 letters once V8 has optimized its caller.
    }
  }
  throw new InvalidEmailError(
    path,
    `must be an absolute ${protocols.join(' or ')} URL, with special characters encoded`,
  );
}

/** Splits text into paragraphs at empty lines. */
function splitParagraphs(text: string): string[][] {
  let paragraph: string[] = [];
  const paragraphs = [paragraph];
  for (const rawLine of text.split(/\r\n|\r|\n/)) {
    const line = rawLine.trimEnd();
    if (line === '') {
      paragraph = [];
      paragraphs.push(paragraph);
    } else {
      paragraph.push(line);
    }
  }
  return paragraphs.filter((lines) => lines.length > 0);
}
