/**
 * Whether the kind of `received(…)` selects that of a message. Words are separated by dots: `*` stands for one, `#` for
 * any number, as in RabbitMQ, and a last `>` for at least one, as in NATS. Anywhere else, these characters stand for
 * themselves.
 */
export function matchesKind(pattern: string, kind: string | undefined): boolean {
  if (!/[*#>]/.test(pattern)) return pattern === kind;
  const words = kind ? kind.split('.') : [];
  // Whether the pattern so far matches the first n words. A regular expression could backtrack for minutes on a
  // sender's long kind.
  let matched = [true, ...words.map(() => false)];
  for (const part of partsOf(pattern)) {
    const first = matched.indexOf(true);
    if (first < 0) return false;
    matched = matched.map((_, n, before) =>
      part === '#' ? n >= first : n > 0 && before[n - 1]! && (part === '*' || part === words[n - 1]),
    );
  }
  return matched.at(-1)!;
}

/** Whether the pattern can match a kind that begins with this word. */
export const mayBeginWith = (pattern: string, word: string): boolean => [word, '*', '#'].includes(partsOf(pattern)[0]!);

const partsOf = (pattern: string): string[] => pattern.replace(/(?<=^|\.)>$/, '*.#').split('.');
