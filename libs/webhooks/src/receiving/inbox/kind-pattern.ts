/**
 * Whether the pattern of a `received(…)` matches the kind of a message. Words are separated by dots: `*` stands for
 * one, `#` for any number, as in RabbitMQ, and a last `>` for at least one, as in NATS. Anywhere else, these characters
 * are literal.
 */
export function matchesKind(pattern: string, kind: string | undefined): boolean {
  if (!/[*#>]/.test(pattern)) return pattern === kind;
  const words = kind ? kind.split('.') : [];
  // `matched[n]` says whether the pattern so far matches the first n words. A regular expression could backtrack for
  // minutes on a long kind from a sender.
  let matched = [true, ...words.map(() => false)];
  for (const part of splitPattern(pattern)) {
    const first = matched.indexOf(true);
    if (first < 0) return false;
    matched = matched.map((_, n, before) => {
      if (part === '#') return n >= first;
      return n > 0 && before[n - 1] === true && (part === '*' || part === words[n - 1]);
    });
  }
  return matched.at(-1) === true;
}

/** Whether the pattern can match a kind that begins with this word. */
export function mayBeginWith(pattern: string, word: string): boolean {
  const [firstPart] = splitPattern(pattern);
  return firstPart === word || firstPart === '*' || firstPart === '#';
}

/** Splits a kind pattern at its dots, after rewriting a last `>` to the equivalent `*.#`. */
const splitPattern = (pattern: string): string[] => pattern.replace(/(?<=^|\.)>$/, '*.#').split('.');
