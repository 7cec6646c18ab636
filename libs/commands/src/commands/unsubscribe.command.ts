import { unsubscribedText } from '../../../operations/src';
import { eventDestination } from '../../../queue/src';
import type { OneArgument } from '../base/command';
import { actorName, actorFlag, jsonFlag } from '../base/shared-flags';
import { OperationsCommand } from '../base/operations-command';
import { printJson, printLines, shellQuoted } from '../output';
import type { Flags } from '../base/flags';

/** The warnings that `unsubscribe` prints after its result. */
const unsubscribeWarnings = [
  "What this cancels can't be retried. If the handler returns, replay its events; with latestOnly, record them again.",
  'Their payloads stay until the retention of cancelled deliveries, and then that of events, has passed, even if the person was purged.',
];

/**
 * Returns the commands that cancel an unsubscribed handler's remaining deliveries. They select by destination, because
 * the handler may keep other event types.
 */
const cancelAdvice = (handler: string, types: readonly string[]): string[] => [
  'Deliveries that a worker has already prepared stay, including scheduled ones. If the handler has moved or will return, keep them. Otherwise, cancel them:',
  ...types.map((type) => `npx nest-deliveries cancel --destination ${shellQuoted(eventDestination(handler, type))}`),
];

const unsubscribeFlags = { ...actorFlag, ...jsonFlag };

/** `unsubscribe`: ends the subscriptions of a removed handler. */
export class UnsubscribeCommand extends OperationsCommand {
  protected readonly usage = 'unsubscribe <handler>';
  protected readonly description =
    'Stop collecting events for a removed handler, and cancel its unprepared deliveries permanently';
  protected readonly flags = unsubscribeFlags;

  protected async perform([handler]: OneArgument, flags: Flags<typeof unsubscribeFlags>): Promise<void> {
    // No timeout here: the statements have their own, which allows for a large backlog.
    const result = await (await this.operations()).unsubscribe(handler, { actor: actorName(flags) });
    if (flags.json) printJson(result);
    else {
      printLines(
        unsubscribedText(result),
        ...unsubscribeWarnings,
        ...(result.ended.length > 0 ? cancelAdvice(handler, result.ended) : []),
      );
    }
  }
}
