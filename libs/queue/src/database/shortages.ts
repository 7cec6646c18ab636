import { codeOf } from './connection-errors';
import type { Obstacle, Obstacles } from './obstacles';

/** too_many_connections */
const noConnection = '53300';

/** By SQLSTATE: all of class 53, insufficient resources, and io_error. */
const causes: Readonly<Record<string, readonly [problem: string, action: string, solved: string] | undefined>> = {
  '53000': ['lacks a resource, such as file handles', 'The log of PostgreSQL names it.', 'has enough resources again'],
  '53100': ['cannot store data: its disk is full', 'Free some space, or enlarge the disk.', 'has disk space again'],
  '53200': [
    'is out of memory',
    'The log of PostgreSQL says whether it needs more memory, or a higher max_locks_per_transaction.',
    'has enough memory again',
  ],
  [noConnection]: [
    'has no free connection',
    'Lower the pool sizes, raise max_connections, or use a pooler.',
    'accepts connections again',
  ],
  '53400': [
    'has reached a configured limit, such as temp_file_limit',
    'The log of PostgreSQL names the setting to raise.',
    'is within its limits again',
  ],
  '58030': ['cannot read or write its disk', 'Check the disk of the server.', 'can use its disk again'],
};

/**
 * Explains an error with which PostgreSQL refuses work for lack of a resource. Undefined for other errors.
 *
 * @internal
 */
export function shortageOf(error: unknown): Obstacle | undefined {
  const code = codeOf(error);
  if (!Object.hasOwn(causes, code)) return undefined;
  const [problem, action, solved] = causes[code]!;
  return { problem: `PostgreSQL ${problem} (${code}).`, action, solved: `PostgreSQL ${solved}. Workers continue.` };
}

/** In ms. Longer than the longest pause between two tries of a claim or an outcome. */
const quietFor = 5_000;
/** In ms: how long a refused statement counts if it doesn't run again. Longer than the interval of a process's reports. */
const rememberedFor = 120_000;

/** Stands for the opening of a connection among the names of statements. */
export const connecting = 'connect';

interface Shortage {
  /** The names of the refused statements that have not succeeded since. */
  readonly refused: Set<string>;
  /** The last refusal, by `performance.now()`. */
  at: number;
}

/**
 * Reports each shortage once, and once more when it is over. An answer alone proves nothing: a server with a full disk
 * still reads, and stores what fits into its pages. So the refused statements must succeed, or an outcome must be
 * stored, and nothing be refused for a while.
 */
export class Shortages {
  private readonly byCode = new Map<string, Shortage>();

  constructor(private readonly obstacles: Obstacles) {}

  get isEmpty(): boolean {
    return this.byCode.size === 0;
  }

  /** For a statement on the application's connections. */
  async watch<T>(statement: string, work: () => Promise<T>): Promise<T> {
    const askedAt = performance.now();
    try {
      const result = await work();
      this.succeeded(statement, askedAt);
      return result;
    } catch (error) {
      this.refused(statement, error);
      throw error;
    }
  }

  /** @returns false if the error is no shortage */
  refused(statement: string, error: unknown): boolean {
    const obstacle = shortageOf(error);
    if (!obstacle) return false;
    const code = codeOf(error);
    const refused = this.byCode.get(code)?.refused ?? new Set();
    this.byCode.set(code, {
      refused: refused.add(code === noConnection ? connecting : statement),
      at: performance.now(),
    });
    const action = `${obstacle.action} Workers take no new deliveries while they cannot store outcomes.`;
    this.obstacles.report(`database:${code}`, { ...obstacle, action });
    return true;
  }

  /** @param askedAt `performance.now()` before the statement was sent */
  succeeded(statement: string, askedAt: number): void {
    if (this.isEmpty) return;
    for (const [code, { refused, at }] of this.byCode) {
      if (askedAt <= at) continue;
      if (code !== noConnection && statement.startsWith('deliveries_settle')) refused.clear();
      refused.delete(statement);
      if (askedAt - at < (refused.size === 0 ? quietFor : rememberedFor)) continue;
      this.byCode.delete(code);
      this.obstacles.clear(`database:${code}`);
    }
  }
}
