/** A statement that begins or ends a transaction or a savepoint. */
export interface TransactionControl {
  readonly does: 'begin' | 'commit' | 'rollback' | 'savepoint' | 'release' | 'rollback to';
  /** Name of the savepoint; empty for a transaction. */
  readonly savepoint: string;
}

/** A quick check whether a query starts with a comment or with a keyword that may begin or end a transaction. */
const controlPrefixPattern = /^\s*(?:--|\/\*|BEGIN|START|COMMIT|END|ROLLBACK|ABORT|PREPARE|SAVEPOINT|RELEASE)/i;
/** Matches SQL's string literals, function bodies and comments, in which semicolons and keywords don't count. */
const literalOrCommentPattern = /'[^']*'|\$(\w*)\$[\s\S]*?\$\1\$|--[^\n]*|\/\*[\s\S]*?\*\//g;
/** The forms of a statement that begins or ends a transaction or a savepoint. The first that matches counts. */
const controlForms = [
  /(?<begin>BEGIN|START\s+TRANSACTION)\b/,
  /SAVEPOINT\s+(?<savepoint>\S+)/,
  /RELEASE\s+(?:SAVEPOINT\s+)?(?<release>\S+)/,
  /ROLLBACK\s+(?:(?:WORK|TRANSACTION)\s+)?TO\s+(?:SAVEPOINT\s+)?(?<rollbackTo>\S+)/,
  /(?<commit>COMMIT|END|PREPARE\s+TRANSACTION)\b(?!\s+PREPARED)/,
  /(?<rollback>ROLLBACK|ABORT)\b(?!\s+PREPARED)/,
];
/** Matches a statement that has one of the {@link controlForms}. */
const controlStatementPattern = new RegExp(`^\\s*(?:${controlForms.map(({ source }) => source).join('|')})`, 'i');

/**
 * Finds the statements of a query that begin or end transactions and savepoints, in order. It runs twice for each query
 * of the application, so the common cases return first.
 */
export function findTransactionControls(query: string): TransactionControl[] {
  if (query === 'START TRANSACTION') return [{ does: 'begin', savepoint: '' }];
  if (query === 'COMMIT') return [{ does: 'commit', savepoint: '' }];
  if (!controlPrefixPattern.test(query) && !query.includes(';')) return [];
  return query
    .replaceAll(literalOrCommentPattern, ' ')
    .split(';')
    .flatMap((statement): TransactionControl[] => {
      const groups = controlStatementPattern.exec(statement)?.groups;
      if (!groups) return [];
      const { begin, savepoint, release, rollbackTo, commit } = groups;
      if (savepoint) return [{ does: 'savepoint', savepoint: normalizeIdentifier(savepoint) }];
      if (release) return [{ does: 'release', savepoint: normalizeIdentifier(release) }];
      if (rollbackTo) return [{ does: 'rollback to', savepoint: normalizeIdentifier(rollbackTo) }];
      if (begin) return [{ does: 'begin', savepoint: '' }];
      return [{ does: commit ? 'commit' : 'rollback', savepoint: '' }];
    });
}

/** Normalizes an SQL identifier as PostgreSQL does: a quoted one loses its quotes, and any other becomes lower case. */
const normalizeIdentifier = (identifier: string): string =>
  identifier.startsWith('"') ? identifier.slice(1, -1) : identifier.toLowerCase();
