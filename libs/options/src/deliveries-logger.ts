// oxlint-disable-next-line no-restricted-imports -- this class is the only way to Nest's logger
import { Logger } from '@nestjs/common';
import { printable } from './printable';
import { withoutSecrets } from './without-secrets';

/** How many characters of a log entry are kept. A handler's error with three causes and their stacks fits. */
const maxEntryLength = 16_000;

/**
 * The logger of all libraries. It hides credentials in each text, escapes control characters, and cuts what is too
 * long. An exception of a custom logger doesn't stop a worker or the process.
 *
 * Objects for structured loggers pass unchanged, so their classes must clean their own fields.
 */
export class DeliveriesLogger extends Logger {
  constructor(context = 'Deliveries') {
    super(context);
  }

  override log(message: unknown): void {
    tryToLog(() => super.log(loggable(message)));
  }

  override warn(message: unknown): void {
    tryToLog(() => super.warn(loggable(message)));
  }

  override error(message: unknown, stack?: string): void {
    const stacks = stack === undefined ? [] : [loggable(stack)];
    const isLogged = tryToLog(() => super.error(loggable(message), ...stacks));
    // A custom logger may accept only text.
    if (!isLogged && typeof message !== 'string') this.error(String(message));
  }

  override debug(message: unknown): void {
    tryToLog(() => super.debug(loggable(message)));
  }
}

/** Cleans a text for the log. Line breaks and tabs stay, because stacks have them. */
function loggable(message: unknown): unknown {
  if (typeof message !== 'string') return message;
  return withoutSecrets(message, maxEntryLength).replaceAll(/[^\n\t]+/g, printable);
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
