// The workers' functions are variants of a few statements, and those of the previous release are kept too. Printed in full, they can make
// the script longer than 1 MiB, which is all that `execSync` captures by default. So the script has each long line of them only once.
import { isWorkerFunction } from './worker-function';

/** Shorter lines stay in place, so that the outline of a function can be read. */
const shortestShared = 60;

export const declareSharedLines = `-- Lines that the worker functions repeat. In their text, %7$s stands for shared_lines[7].\nshared_lines text[]`;

/** Prints the statements of one script, in their order. */
export class SharedLines {
  private readonly uses = new Map<string, number>();
  private readonly numbers = new Map<string, number>();
  private readonly assignments: string[] = [];

  constructor(statements: readonly string[]) {
    for (const line of statements.filter(isWorkerFunction).flatMap((statement) => statement.split('\n'))) {
      if (line.length >= shortestShared) this.uses.set(line, (this.uses.get(line) ?? 0) + 1);
    }
  }

  /** PL/pgSQL that runs exactly `statement`, after {@link takeAssignments}. */
  shorten(statement: string): string {
    const lines = statement.split('\n');
    if (!isWorkerFunction(statement) || !lines.some((line) => this.isShared(line))) return statement;
    const template = lines.map((line) =>
      this.isShared(line) ? `%${this.numberOf(line)}$s` : line.replaceAll('%', '%%'),
    );
    return `EXECUTE format($text$${template.join('\n')}\n$text$, VARIADIC shared_lines)`;
  }

  /**
   * Sets the lines that were first used since the last call. Later steps use them too, so this must run even if a step
   * is skipped.
   */
  takeAssignments(): string[] {
    return this.assignments.length === 0 ? [] : [this.assignments.splice(0).join(';\n')];
  }

  private isShared(line: string): boolean {
    return (this.uses.get(line) ?? 0) > 1;
  }

  private numberOf(line: string): number {
    if (!this.numbers.has(line)) {
      this.numbers.set(line, this.numbers.size + 1);
      this.assignments.push(`shared_lines[${this.numbers.size}] := $text$${line}$text$`);
    }
    return this.numbers.get(line)!;
  }
}
