/** Collects the values of a statement's parameters. */
export class Parameters {
  /** The values of the statement's parameters, in the order of their placeholders. */
  readonly values: unknown[] = [];

  /** Adds a parameter, and returns its placeholder with a cast to `type`. */
  add(value: unknown, type: string): string {
    this.values.push(value);
    return `$${this.values.length}::${type}`;
  }
}
