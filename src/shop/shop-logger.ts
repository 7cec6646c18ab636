import { ConsoleLogger, type LogLevel } from '@nestjs/common';

const revealsInvoiceBug = (message: unknown): boolean =>
  /^Handler "invoice" failed| of handler "invoice", /.test(String(message));

/** Leaves out the lines that would give away the bug that visitors are asked to find. */
export class ShopLogger extends ConsoleLogger {
  constructor(logLevels: LogLevel[]) {
    super({ logLevels });
  }

  override warn(message: unknown, ...rest: unknown[]): void {
    if (!revealsInvoiceBug(message)) super.warn(message, ...rest);
  }

  override error(message: unknown, ...rest: unknown[]): void {
    if (!revealsInvoiceBug(message)) super.error(message, ...rest);
  }
}
