import { codeOf } from './connection-errors';
import type { Obstacle, Obstacles } from './obstacles';

/** The SQLSTATE `too_many_connections`. */
const tooManyConnectionsCode = '53300';

/** The words for a lack of a resource. `problem` and `solved` continue a sentence that begins with "PostgreSQL". */
type ShortageTexts = Readonly<Record<'problem' | 'action' | 'solved', string>>;

/** The texts for each lack of a resource, by SQLSTATE: all of class 53 (insufficient resources) and `io_error`. */
const shortageTexts: Readonly<Record<string, ShortageTexts | undefined>> = {
  '53000': {
    problem: 'lacks a resource, such as file handles',
    action: 'The log of PostgreSQL names it.',
    solved: 'has enough resources again',
  },
  '53100': {
    problem: 'cannot store data: its disk is full',
    action: 'Free some space, or enlarge the disk.',
    solved: 'has disk space again',
  },
  '53200': {
    problem: 'is out of memory',
    action: 'The log of PostgreSQL says whether it needs more memory, or a higher max_locks_per_transaction.',
    solved: 'has enough memory again',
  },
  [tooManyConnectionsCode]: {
    problem: 'has no free connection',
    action: 'Lower the pool sizes, raise max_connections, or use a pooler.',
    solved: 'accepts connections again',
  },
  '53400': {
    problem: 'has reached a configured limit, such as temp_file_limit',
    action: 'The log of PostgreSQL names the setting to raise.',
    solved: 'is within its limits again',
  },
  '58030': {
    problem: 'cannot read or write its disk',
    action: 'Check the disk of the server.',
    solved: 'can use its disk again',
  },
};

/**
 * Explains an error with which PostgreSQL refuses work for lack of a resource. Undefined for other errors.
 *
 * @internal
 */
export function shortageOf(error: unknown): Obstacle | undefined {
  const code = codeOf(error);
  const texts = Object.hasOwn(shortageTexts, code) ? shortageTexts[code] : undefined;
  if (!texts) return undefined;
  const { problem, action, solved } = texts;
  return { problem: `PostgreSQL ${problem} (${code}).`, action, solved: `PostgreSQL ${solved}. Workers continue.` };
}

/**
 * How long PostgreSQL must refuse nothing before a shortage counts as over. This is longer than the longest pause
 * between two tries of a claim or an outcome.
 */
const recoveryPeriodMs = 5_000;
/**
 * How long a refused statement keeps a shortage open if it doesn't run again. This is longer than the interval of a
 * process's reports.
 */
const refusalExpiryMs = 120_000;

/** The name under which the opening of a connection is tracked among the names of refused statements. */
export const connectStatementName = 'connect';

/** The state of one ongoing lack of a resource in PostgreSQL, such as a full disk. */
interface Shortage {
  /** The names of the refused statements that have not succeeded since. */
  readonly refused: Set<string>;
  /** The time of the last refusal, by `performance.now()`. */
  at: number;
}

/**
 * Reports when PostgreSQL lacks a resource, such as disk space or connections, and again when the shortage is over. One
 * successful statement proves nothing: a server with a full disk still reads, and stores what fits into its pages. So
 * the refused statements must succeed, or an outcome must be stored, and nothing may be refused for a while.
 */
export class Shortages {
  /** The ongoing shortages, by SQLSTATE. */
  private readonly byCode = new Map<string, Shortage>();

  constructor(private readonly obstacles: Obstacles) {}

  /** Whether PostgreSQL currently has no known shortage. */
  get isEmpty(): boolean {
    return this.byCode.size === 0;
  }

  /** Runs a statement on the application's connections, and records whether it succeeded or met a shortage. */
  async watch<T>(statement: string, work: () => Promise<T>): Promise<T> {
    const sentAt = performance.now();
    try {
      const result = await work();
      this.succeeded(statement, sentAt);
      return result;
    } catch (error) {
      this.refused(statement, error);
      throw error;
    }
  }

  /**
   * Records that a statement has failed, and reports an obstacle if PostgreSQL lacked a resource.
   *
   * @returns whether the error was such a shortage
   */
  refused(statement: string, error: unknown): boolean {
    const obstacle = shortageOf(error);
    if (!obstacle) return false;
    const code = codeOf(error);
    const refused = this.byCode.get(code)?.refused ?? new Set();
    refused.add(code === tooManyConnectionsCode ? connectStatementName : statement);
    this.byCode.set(code, { refused, at: performance.now() });
    const action = `${obstacle.action} Workers take no new deliveries while they cannot store outcomes.`;
    this.obstacles.report(`database:${code}`, { ...obstacle, action });
    return true;
  }

  /**
   * Records that a statement has succeeded, and clears the shortages that are over.
   *
   * @param sentAt `performance.now()` before the statement was sent
   */
  succeeded(statement: string, sentAt: number): void {
    if (this.isEmpty) return;
    for (const [code, { refused, at }] of this.byCode) {
      if (sentAt <= at) continue;
      // A stored outcome stands in for the refused statements, but doesn't show that a new connection would open.
      const hasStoredOutcome = statement.startsWith('deliveries_settle');
      if (code !== tooManyConnectionsCode && hasStoredOutcome) refused.clear();
      refused.delete(statement);
      const requiredQuietMs = refused.size === 0 ? recoveryPeriodMs : refusalExpiryMs;
      if (sentAt - at < requiredQuietMs) continue;
      this.byCode.delete(code);
      this.obstacles.clear(`database:${code}`);
    }
  }
}
