import { Logger } from '@nestjs/common';

/** Nest's logger, wrapped so that an exception of a custom logger doesn't stop a worker or the process. */
export class DeliveriesLogger extends Logger {
  constructor(context = 'Deliveries') {
    super(context);
  }

  override log(message: unknown): void {
    tryToLog(() => super.log(message));
  }

  override warn(message: unknown): void {
    tryToLog(() => super.warn(message));
  }

  override error(message: unknown): void {
    // A custom logger may accept only text.
    if (!tryToLog(() => super.error(message)) && typeof message !== 'string') this.error(String(message));
  }

  override debug(message: unknown): void {
    tryToLog(() => super.debug(message));
  }
}

/** Calls the logger, and returns false instead of throwing if it fails. */
function tryToLog(write: () => void): boolean {
  try {
    write();
    return true;
  } catch {
    // The logger itself failed, so the error can't be reported.
    return false;
  }
}
