/** The text that replaces a credential in an error message. */
const redactionMarker = '[hidden]';
/** A regular expression for the names of fields, parameters and headers whose values are credentials. */
const secretNamePattern = String.raw`(?:pass(?:word|wd|phrase)|pwd|secret|token|(?:api|access|account|private|secret)[_-]?key|signature|credentials?|authorization|cookie)`;

/**
 * The patterns that find credentials in a text. The first group of each is the text before the credential, which is
 * kept.
 */
const secretPatterns: readonly RegExp[] = [
  // Drizzle appends the values of a failed query.
  /^(Failed query: .*?\nparams: ).+/s,
  // The user and password of a URL. Passwords are often not encoded, and a token may stand alone. Our own advice
  // shows the form of a URL with `user:password@host`.
  /(:\/\/)(?!user:password@host\b)(?:[^\s/:@]*:(?!\d+[/?])\S*|[^\s/?#]+)(?=@)/g,
  /\b((?:Bearer|Basic) )(?![a-z]+(?:[\s,]|\.?$))[\w.~+/=-]{8,}/g,
  new RegExp(String.raw`(${secretNamePattern}\\?["']? ?[:=] ?)(?:\\?"(?:\\.|[^"\\])*"?|'[^']*'?)`, 'gi'),
  new RegExp(
    String.raw`((?:${secretNamePattern}|[?&](?:key|sig|pass|auth))=|\bx-[a-z-]{0,30}${secretNamePattern}: )[^\s&;]+`,
    'gi',
  ),
];

/**
 * The start of a text, without credentials in their usual forms. It can't recognise a secret that stands alone.
 *
 * @param maxLength how many characters to read, which bounds the cost of the patterns
 */
export function withoutSecrets(text: string, maxLength: number): string {
  // A URL that is cut off may lack the @ by which its password is recognised.
  const start = text.length > maxLength ? `${text.slice(0, maxLength).replace(/:\/\/\S*$/, '://')}…` : text;
  return secretPatterns.reduce((redacted, pattern) => redacted.replace(pattern, `$1${redactionMarker}`), start);
}
