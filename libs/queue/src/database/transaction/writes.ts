/** Matches SQL's string literals, quoted names, function bodies and comments, in which keywords don't count. */
const quotedOrCommentPattern = /'[^']*'|"[^"]*"|\$(\w*)\$[\s\S]*?\$\1\$|--[^\n]*|\/\*[\s\S]*?\*\//g;

/** Matches a command that changes rows: at the start of a statement, or in or after the parts of a WITH. */
const writePattern =
  /(?:^|;)\s*TRUNCATE\b|(?:^|[;()])\s*(?:(?:INSERT|MERGE)\s+INTO\b|DELETE\s+FROM\b|UPDATE\s[^;(),]*\bSET\b)/i;

/** Whether SQL inserts, changes or deletes rows. It can't tell what a function or procedure does. */
export const isWrite = (sql: string): boolean => writePattern.test(sql.replaceAll(quotedOrCommentPattern, ' '));
