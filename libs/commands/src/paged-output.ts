// Long lists are printed while they are read, because 100,000 deliveries don't fit into a small heap.
import { once } from 'node:events';
import { columnWidths, formatRow, formatValue, print } from './output';

/** Waits until a slow reader of the output has caught up. */
export async function outputDrained(): Promise<void> {
  if (process.stdout.writableNeedDrain) await once(process.stdout, 'drain');
}

/** Prints a table for a file or pipe, some rows at a time. A column widens when a later row needs more room. */
export class PagedTable {
  private widths: number[] | undefined;

  constructor(private readonly headings: readonly string[]) {}

  print(rows: readonly (readonly unknown[])[]): void {
    const cells = (this.widths ? rows : [this.headings, ...rows]).map((row) => row.map(formatValue));
    const widths = columnWidths(cells).map((width, column) => Math.max(width, this.widths?.[column] ?? 0));
    this.widths = widths;
    print(cells.map((row) => `${formatRow(row, widths)}\n`).join(''));
  }
}

/** Prints a JSON document of the form `{ deliveries, next }` like `printJson`, some deliveries at a time. */
export class PagedJson {
  private isEmpty = true;

  print(deliveries: readonly object[]): void {
    if (deliveries.length === 0) return;
    const items = deliveries.map((delivery) => JSON.stringify(delivery, null, 2).replaceAll('\n', '\n    '));
    print(`${this.isEmpty ? '{\n  "deliveries": [' : ','}\n    ${items.join(',\n    ')}`);
    this.isEmpty = false;
  }

  end(next: string | undefined): void {
    const listEnd = this.isEmpty ? '{\n  "deliveries": []' : '\n  ]';
    const cursor = next === undefined ? '' : `,\n  "next": ${JSON.stringify(next)}`;
    print(`${listEnd}${cursor}\n}\n`);
  }
}
