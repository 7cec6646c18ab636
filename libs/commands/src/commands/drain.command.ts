import { DeliveryDrainer, read } from '../../../operations/src';
import { cleanUpInWords, InvalidRequestError, Obstacles } from '../../../queue/src';
import { OperationsCommand } from '../base/operations-command';
import { exitCodes, print, printJson, printNote } from '../output';
import type { Flags } from '../base/flags';
import { jsonFlag } from '../base/shared-flags';

/** The signals that make `drain` stop claiming deliveries. */
const endSignals = ['SIGTERM', 'SIGINT'] as const;

const drainFlags = {
  '--for <duration>': { help: 'how long to take deliveries at most', byDefault: '30s' },
  '--channel <names...>': 'only send these channels',
  '--no-clean-up': 'delete nothing',
  ...jsonFlag,
};

/** `drain`: sends what is due, for hosts without a long-running process. */
export class DrainCommand extends OperationsCommand {
  protected readonly usage = 'drain';
  protected readonly description = 'Send what is due, continue operations and clean up, then exit';
  protected readonly flags = drainFlags;
  override readonly needsChannels = true;

  protected async perform(_args: string[], flags: Flags<typeof drainFlags>): Promise<void> {
    const ms = read.duration(flags.for, 'for');
    if (!ms) throw new InvalidRequestError('for', 'must be above 0, such as 50s or 5m');
    const drainer = await this.checkedProvider(DeliveryDrainer);
    const obstacles = await this.checkedProvider(Obstacles);
    // The first signal lets the sends in flight end.
    const ended = new AbortController();
    const end = (): void => ended.abort();
    for (const signal of endSignals) process.once(signal, end);
    const channels = flags.channel;
    const report = await drainer
      .drain({ for: ms, channels, cleanUp: flags.cleanUp, signal: ended.signal })
      .finally(() => endSignals.forEach((signal) => process.off(signal, end)));

    const { succeeded, retried, failed, changed, cleanUp, complete } = report;
    const parts = [
      `${succeeded} succeeded, ${retried} to be retried, ${failed} failed`,
      changed > 0 && `Operations changed ${changed}`,
      cleanUp && cleanUpInWords(cleanUp) && `Clean-up: ${cleanUpInWords(cleanUp)}`,
      !complete && 'More may be due',
    ];
    if (flags.json) printJson(report);
    else print(`${parts.filter((part) => typeof part === 'string' && part !== '').join('. ')}.\n`);
    // Commands have no log, so the obstacles are printed here.
    for (const { problem, action, isNote, isStored } of obstacles.current) {
      printNote(`${problem} ${action}`);
      if (!isNote && !isStored) process.exitCode = exitCodes.failed;
    }
  }
}
