/** A statement that begins or ends a transaction or a savepoint. */
export interface TransactionControl {
  readonly does: 'begin' | 'commit' | 'rollback' | 'savepoint' | 'release' | 'rollback to';
  /** Name of the savepoint; empty for a transaction. */
  readonly savepoint: string;
}

const mayControl = /^\s*(?:--|\/\*|BEGIN|START|COMMIT|END|ROLLBACK|ABORT|PREPARE|SAVEPOINT|RELEASE)/i;
/** String literals, function bodies and comments. Semicolons and keywords inside them don't count. */
const quoted = /'[^']*'|\$(\w*)\$[\s\S]*?\$\1\$|--[^\n]*|\/\*[\s\S]*?\*\//g;
const control =
  /^\s*(?:(BEGIN|START\s+TRANSACTION)\b|SAVEPOINT\s+(\S+)|RELEASE\s+(?:SAVEPOINT\s+)?(\S+)|ROLLBACK\s+(?:(?:WORK|TRANSACTION)\s+)?TO\s+(?:SAVEPOINT\s+)?(\S+)|(COMMIT|END|PREPARE\s+TRANSACTION)\b(?!\s+PREPARED)|(?:ROLLBACK|ABORT)\b(?!\s+PREPARED))/i;

/**
 * Finds the statements of a query that begin or end transactions and savepoints, in order. It runs twice for each query
 * of the application, so the common cases return first.
 */
export function controlsIn(query: string): TransactionControl[] {
  if (query === 'START TRANSACTION') return [{ does: 'begin', savepoint: '' }];
  if (query === 'COMMIT') return [{ does: 'commit', savepoint: '' }];
  if (!mayControl.test(query) && !query.includes(';')) return [];
  return query
    .replaceAll(quoted, ' ')
    .split(';')
    .flatMap((statement): TransactionControl[] => {
      const found = control.exec(statement);
      if (!found) return [];
      const [, begin, savepoint, release, back, commit] = found;
      if (savepoint) return [{ does: 'savepoint', savepoint: nameOf(savepoint) }];
      if (release) return [{ does: 'release', savepoint: nameOf(release) }];
      if (back) return [{ does: 'rollback to', savepoint: nameOf(back) }];
      return [{ does: begin ? 'begin' : commit ? 'commit' : 'rollback', savepoint: '' }];
    });
}

/** Normalizes a name as PostgreSQL does. */
const nameOf = (given: string): string => (given.startsWith('"') ? given.slice(1, -1) : given.toLowerCase());
