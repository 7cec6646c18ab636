import { Client } from 'pg';
import type { TestDatabase } from '../../../support/test-database';

/** The most that one step of a plan has read. Pages reveal a walk along an index whose entries are discarded early. */
export interface Read {
  readonly rows: number;
  readonly pages: number;
  /** The step with the most rows. */
  readonly step: string;
}

interface Step {
  readonly 'Node Type': string;
  readonly 'Relation Name'?: string;
  readonly 'Index Name'?: string;
  readonly 'Index Cond'?: string;
  readonly 'Actual Rows': number;
  readonly 'Actual Loops': number;
  readonly 'Rows Removed by Filter'?: number;
  readonly 'Rows Removed by Join Filter'?: number;
  readonly 'Shared Hit Blocks': number;
  readonly 'Shared Read Blocks': number;
  readonly Plans?: readonly Step[];
}

const scansIn = (step: Step): Step[] => [
  ...(step['Node Type'].endsWith('Scan') && (step['Index Name'] ?? step['Relation Name']) ? [step] : []),
  ...(step.Plans ?? []).flatMap(scansIn),
];

/** Who has sent a statement. */
interface Sender {
  /** The `application_name` of the connection. */
  readonly connection: string;
  /** The files in `libs` whose calls have led to the statement, innermost first, such as `queue/claim/claimer`. */
  readonly callers: readonly string[];
}

type PlanRun = [statement: string, top: Step, sender: Sender];

/** Reads the files of the current stack, without the cost of applying source maps. */
function callersInLibraries(): string[] {
  const { prepareStackTrace, stackTraceLimit } = Error as { prepareStackTrace?: unknown; stackTraceLimit: number };
  Object.assign(Error, { stackTraceLimit: 40, prepareStackTrace: (_: Error, sites: NodeJS.CallSite[]) => sites });
  const sites = new Error().stack as unknown as NodeJS.CallSite[];
  Object.assign(Error, { prepareStackTrace, stackTraceLimit });
  const files = sites.map((site) =>
    /libs\/([^/]+)\/src(\/.+)\.ts$/
      .exec(site.getFileName() ?? '')
      ?.slice(1)
      .join(''),
  );
  return [...new Set(files.filter((file) => file !== undefined))];
}

type Watch<Result> = (work: () => Promise<unknown>) => Promise<Result>;

/**
 * Collects the plans that statements really get, also prepared ones. `auto_explain` sends them as notices to the
 * connections that are opened from now on.
 *
 * @param nested also those in functions and triggers
 */
async function watchPlans(database: TestDatabase, nested: boolean): Promise<Watch<PlanRun[]>> {
  const explain = {
    min_duration: 0,
    analyze: 'on',
    timing: 'off',
    buffers: 'on',
    nested_statements: nested,
    format: 'json',
    level: 'info',
  };
  await database.query(`ALTER DATABASE ${database.name} SET session_preload_libraries = auto_explain`);
  for (const [name, value] of Object.entries(explain)) {
    await database.query(`ALTER DATABASE ${database.name} SET auto_explain.log_${name} = '${value}'`);
  }

  return async (work) => {
    const plans: PlanRun[] = [];
    const callers = new Map<Client, string[]>();
    const note = (message: string, client: Client): void => {
      const { 'Query Text': text, Plan } = JSON.parse(message.slice(message.indexOf('{'))) as {
        'Query Text': string;
        Plan: Step;
      };
      const { application_name: connection } = Reflect.get(client, 'connectionParameters') as {
        application_name: string;
      };
      plans.push([text.replaceAll(/\s+/g, ' ').trim(), Plan, { connection, callers: callers.get(client) ?? [] }]);
    };
    const emit = Reflect.get(Client.prototype, 'emit');
    const spy = jest.spyOn(Client.prototype, 'emit').mockImplementation(function (this: Client, event, ...values) {
      const { message } = Object(values[0]) as { message?: string };
      if (event === 'notice' && message?.startsWith('duration: ')) note(message, this);
      return emit.call(this, event, ...values);
    });
    const query = Reflect.get(Client.prototype, 'query') as (...values: unknown[]) => unknown;
    Reflect.set(Client.prototype, 'query', function (this: Client, ...values: unknown[]) {
      callers.set(this, callersInLibraries());
      return query.apply(this, values);
    });
    try {
      await work();
    } finally {
      spy.mockRestore();
      Reflect.set(Client.prototype, 'query', query);
    }
    return plans;
  };
}

const pagesOf = (step: Step): number => step['Shared Hit Blocks'] + step['Shared Read Blocks'];

/** @returns a function that runs `work`, and returns the most that each statement has read in it */
export async function watchReads(database: TestDatabase): Promise<Watch<Map<string, Read>>> {
  const plansOf = await watchPlans(database, true);
  return async (work) => {
    const reads = new Map<string, Read>();
    for (const [statement, plan] of await plansOf(work)) {
      for (const scan of scansIn(plan)) {
        const known = reads.get(statement) ?? { rows: -1, pages: 0, step: '' };
        const rows = (scan['Actual Rows'] + (scan['Rows Removed by Filter'] ?? 0)) * scan['Actual Loops'];
        const step = `${scan['Node Type']} of ${scan['Index Name'] ?? scan['Relation Name']} ${scan['Index Cond'] ?? ''}`;
        const pages = Math.max(known.pages, pagesOf(scan));
        reads.set(statement, rows > known.rows ? { rows, pages, step } : { ...known, pages });
      }
    }
    return reads;
  };
}

/** What one step of a plan has read in one run of its statement. */
export interface StepRead extends Read, Sender {
  readonly statement: string;
  /** How often the step has run. `rows` and `pages` are the sums of those runs. */
  readonly loops: number;
  /** Whether the step is an index scan with a condition on a column, but with none on an earlier one. */
  readonly skipsColumn: boolean;
}

function skipsColumn({ 'Index Cond': condition = '' }: Step, columns: readonly string[]): boolean {
  const areUsed = columns.map((column) => new RegExp(`[( ]${column}\\b`).test(condition));
  return areUsed.some((isUsed, index) => isUsed && areUsed[index - 1] === false);
}

const stepsIn = (step: Step): Step[] => [step, ...(step.Plans ?? []).flatMap(stepsIn)];

/**
 * Unlike {@link watchReads}, this also counts joins and the scans of common table expressions.
 *
 * @returns a function that runs `work`, and returns each step of each plan with the rows that it has looked at
 */
export async function watchSteps(database: TestDatabase): Promise<Watch<StepRead[]>> {
  const plansOf = await watchPlans(database, true);
  const indexes = await database.query<{ name: string; columns: string[] }>(`
    SELECT relname AS name, ARRAY (SELECT attname::text FROM pg_attribute WHERE attrelid = c.oid ORDER BY attnum) AS columns
      FROM pg_class c WHERE relkind = 'i' AND relnamespace = 'deliveries'::regnamespace`);
  const columnsByIndex = new Map(indexes.map(({ name, columns }) => [name, columns]));
  return async (work) =>
    (await plansOf(work)).flatMap(([statement, plan, sender]) =>
      stepsIn(plan).map((step) => {
        const removed = (step['Rows Removed by Filter'] ?? 0) + (step['Rows Removed by Join Filter'] ?? 0);
        const source = step['Index Name'] ?? step['Relation Name'];
        return {
          statement,
          ...sender,
          loops: step['Actual Loops'],
          skipsColumn: skipsColumn(step, columnsByIndex.get(step['Index Name'] ?? '') ?? []),
          step: `${step['Node Type']} ${source ?? ''} ${step['Index Cond'] ?? ''}`.trim(),
          rows: (step['Actual Rows'] + removed) * step['Actual Loops'],
          // The pages of a step include those of the steps below it.
          pages: (step.Plans ?? []).reduce((own, below) => own - pagesOf(below), source ? pagesOf(step) : 0),
        };
      }),
    );
}

export interface Run {
  readonly statement: string;
  readonly pages: number;
  /** How many rows the statement has returned. */
  readonly rows: number;
}

/** @returns a function that runs `work`, and returns the pages of each statement that ran meanwhile */
export async function watchPages(database: TestDatabase): Promise<Watch<Run[]>> {
  const plansOf = await watchPlans(database, false);
  // The top of a plan lacks the pages of writes whose results nothing reads.
  const unread = ({ Plans = [] }: Step): Step[] =>
    Plans.filter((step) => step['Node Type'] === 'ModifyTable' && step['Actual Rows'] === 0);
  return async (work) =>
    (await plansOf(work)).map(([statement, plan]) => ({
      statement,
      pages: unread(plan).reduce((sum, step) => sum + pagesOf(step), pagesOf(plan)),
      rows: plan['Actual Rows'],
    }));
}

export const totalOf = (runs: readonly Run[]): number => runs.reduce((sum, { pages }) => sum + pages, 0);
