/*
 * PostgreSQL only knows numbered parameters. A statement with three or more writes them by name instead, such as
 * `$channel`, and lists those names once. That list decides both the numbers in the text and the order of the values.
 */

/**
 * A statement whose SQL writes its parameters by name.
 *
 * ```ts
 * const pauseSql = new NamedSql(
 *   ['channel', 'until'],
 *   (schema) => `INSERT INTO ${schema}.… VALUES ($channel, $until)`,
 * );
 * await run(pauseSql, { channel, until });
 * ```
 *
 * Give the type of the rows to the result, as in `const rows: Row[] = await run(…)`. After `run<Row>`, TypeScript would
 * not infer the names.
 *
 * @internal
 */
export class NamedSql<const Name extends string> {
  /** Caches the statement's text, by schema. */
  private readonly texts = new Map<string, string>();

  /**
   * @param parameters the names, in the order of their numbers. A `GuardedStatement` needs the call's token first
   * @param sql builds the SQL for a schema, whose name is quoted
   */
  constructor(
    readonly parameters: readonly Name[],
    private readonly sql: (schema: string) => string,
  ) {}

  /** Returns the text to send to PostgreSQL; see {@link numberParameters}. */
  text(schema: string): string {
    let text = this.texts.get(schema);
    if (text === undefined) {
      text = numberParameters(this.parameters, this.sql(schema));
      this.texts.set(schema, text);
    }
    return text;
  }

  /** Returns the values to send with {@link text}. */
  values(named: Readonly<Record<Name, unknown>>): unknown[] {
    return orderValues(this.parameters, named);
  }
}

/** A statement with named parameters, or the text of one with numbered parameters. */
export type Sql<Name extends string> = NamedSql<Name> | string;

/** The values of a statement: an object for named parameters, and an array for numbered ones. */
export type SqlValues<Name extends string> = NoInfer<
  [Name] extends [never] ? unknown[] : Readonly<Record<Name, unknown>>
>;

/** The values that a {@link NamedSql} takes. */
export type ValuesOf<Statement extends NamedSql<string>> = SqlValues<Statement['parameters'][number]>;

/** Runs one statement of a transaction and returns its rows. */
export type SqlRunner = <Row extends object, Name extends string = never>(
  sql: Sql<Name>,
  values?: SqlValues<Name>,
) => Promise<Row[]>;

/** A statement and its values as PostgreSQL receives them. */
export interface SqlQuery {
  readonly text: string;
  readonly values: unknown[];
}

/**
 * Returns the text of a statement for a schema, and its values in the order of their numbers.
 *
 * @throws Error if a name is missing or misspelled, in the SQL or among the values
 */
export function toQuery<Name extends string>(schema: string, sql: Sql<Name>, values?: SqlValues<Name>): SqlQuery {
  const given: unknown = values ?? [];
  if (typeof sql === 'string') return { text: sql, values: given as unknown[] };
  return { text: sql.text(schema), values: sql.values(given as Record<Name, unknown>) };
}

/**
 * Replaces the names of parameters with their numbers, and removes indentation and lines that only have a comment. It
 * doesn't recognize string literals, so never pass it a user's SQL.
 *
 * @throws Error if the SQL and the list of names don't have the same parameters
 * @internal
 */
export function numberParameters(parameters: readonly string[], sql: string): string {
  const compactSql = sql.replaceAll(/^\s*-- .*$/gm, '').replaceAll(/\n\s+/g, '\n');
  const usedIndexes = new Set<number>();
  const text = compactSql.replaceAll(/\$(\w+)/g, (placeholder, name: string) => {
    const index = parameters.indexOf(name);
    if (index < 0) throw new Error(`The SQL uses ${placeholder}, but its parameters are ${placeholders(parameters)}.`);
    usedIndexes.add(index);
    return `$${index + 1}`;
  });
  const unused = parameters.filter((_, index) => !usedIndexes.has(index));
  if (unused.length > 0) throw new Error(`The SQL doesn't use ${placeholders(unused)}, or its list has that twice.`);
  return text;
}

/**
 * Returns the values of named parameters in the order of their numbers.
 *
 * @throws Error if a name is missing, which would otherwise be sent as NULL
 * @internal
 */
export function orderValues<Name extends string, Values extends Readonly<Record<Name, unknown>>>(
  parameters: readonly Name[],
  named: Values,
): Values[Name][] {
  return parameters.map((name) => {
    if (!(name in named)) throw new Error(`The values of the statement lack $${name}.`);
    return named[name];
  });
}

/** Returns SQL that lists parameters by name, such as `$id, $type`. */
export const placeholders = (parameters: readonly string[]): string => parameters.map((name) => `$${name}`).join(', ');
