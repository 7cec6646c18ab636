import { DeliveryStateError, hasHandlers, InvalidRequestError } from '../../../queue/src';
import { type DeliveryOperations, isFilteredError, type SentNow, triedReceivers } from '../../../operations/src';
import {
  actorName,
  readConditions,
  readOverOption,
  actorFlag,
  conditionFlags,
  dryRunFlag,
  jsonFlag,
  overFlag,
} from '../base/shared-flags';
import { BulkOperationCommand } from '../base/bulk-command';
import { exitCodes, printJson, printLines } from '../output';
import type { Flags } from '../base/flags';

/** Returns the sentence that reports the outcome of `send-now`. */
const outcomeSentence = ({ outcome, error }: SentNow, channel = ''): string =>
  ({
    succeeded: hasHandlers(channel) ? 'It succeeded.' : 'It arrived.',
    failed: isFilteredError(channel, error) ? 'It was filtered, so nothing was sent.' : `It failed again: ${error}.`,
    waiting: 'No outcome yet.',
    nothing: 'Nothing waits for it.',
  })[outcome];

/** The result of `send-now` when no delivery was sent. */
const nothing: SentNow = { id: null, outcome: 'nothing', error: null, nextAttemptAt: null };

/** How long `send-now --failing` waits for the outcomes of all receivers. */
const failingReceiversTimeoutMs = 20_000;

/** Returns the name of `--over` or `--dry-run` if one was passed, since both need `--all`. */
function findBulkFlag(over?: string, dryRun?: boolean): string | undefined {
  if (over !== undefined) return 'over';
  return dryRun ? 'dry-run' : undefined;
}

const sendNowFlags = {
  '--all': 'all that match and wait, instead of the next one',
  '--failing': 'the next one of each failing receiver of the channel',
  ...conditionFlags,
  ...overFlag,
  ...dryRunFlag,
  ...actorFlag,
  ...jsonFlag,
};

/** `send-now`: sends a waiting delivery, to find out whether its receiver answers again, or all that match. */
export class SendNowCommand extends BulkOperationCommand {
  protected readonly usage = 'send-now [id]';
  protected readonly description = 'Send a waiting delivery now, the next one of a receiver, or all that match';
  protected readonly flags = sendNowFlags;

  protected async perform([id]: string[], flags: Flags<typeof sendNowFlags>): Promise<void> {
    const conditions = readConditions(flags);
    const { channel, lane, ...others } = conditions;
    const { all, failing, over, dryRun, json } = flags;
    if (all && (id !== undefined || failing)) {
      throw new InvalidRequestError('all', 'and an id or --failing cannot be combined');
    }
    if (all) return this.runBulkOperations(['send'], conditions, flags, readOverOption(flags));
    const needsAll = Object.keys(others)[0] ?? findBulkFlag(over, dryRun);
    if (needsAll) throw new InvalidRequestError(needsAll, 'can only be used with --all');
    if ((id === undefined) === ((channel ?? lane) === undefined)) {
      throw new InvalidRequestError('id', 'or --channel must be given');
    }
    if (failing && (id ?? lane) !== undefined) throw new InvalidRequestError('failing', 'takes only --channel');

    const operations = await this.operations();
    const by = { actor: actorName(flags) };
    if (failing) return this.tryFailing(operations, channel!, by, json);
    const sent = await (id === undefined
      ? this.sendNextWaiting(operations, await this.withChannel({ channel, lane }), by)
      : this.withResponseTimeout(operations.sendNow({ id }, by)));
    if (json) printJson(sent);
    else {
      const hasEnded = sent.outcome === 'succeeded' || sent.outcome === 'failed';
      const sentIn = hasEnded ? (await this.withResponseTimeout(operations.show(sent.id!))).channel : channel;
      printLines(outcomeSentence(sent, sentIn));
    }
    if (sent.outcome === 'failed') process.exitCode = exitCodes.failed;
  }

  /** Sends the next waiting delivery of a lane, or of any lane in the channel if none is given. */
  private async sendNextWaiting(
    operations: DeliveryOperations,
    { channel, lane }: { channel?: string; lane?: string },
    by: { actor: string },
  ): Promise<SentNow> {
    const sendNext = (inLane: string | undefined): Promise<SentNow> =>
      this.withResponseTimeout(operations.sendNow({ channel: channel!, lane: inLane }, by));
    const sent = await sendNext(lane);
    if (sent.outcome !== 'nothing' || lane !== undefined) return sent;
    // Without a lane, `sendNow` overlooks the deliveries that wait in lanes.
    const [waiting] = (await this.withResponseTimeout(operations.list({ channel, status: 'pending', limit: 1 })))
      .deliveries;
    return waiting?.lane ? sendNext(waiting.lane) : nothing;
  }

  /** Sends the next delivery of each failing receiver of a channel, and prints the outcomes. */
  private async tryFailing(
    operations: DeliveryOperations,
    channel: string,
    by: { actor: string },
    json?: boolean,
  ): Promise<void> {
    const failing = await this.withResponseTimeout(operations.receivers({ channel, failing: true, limit: 1_000 }));
    const tried = await this.withResponseTimeout(
      Promise.all(
        triedReceivers(failing).map(async ({ lane, name }) => {
          const sent = await operations.sendNow({ channel, lane: lane ?? undefined }, by).catch(ignoreRefusal);
          return { channel, lane, name, ...sent };
        }),
      ),
      failingReceiversTimeoutMs,
    );
    if (json) printJson(tried);
    else if (tried.length === 0) printLines('No receiver has begun to fail in the last day.');
    else printLines(...tried.map((receiver) => `${receiver.name}: ${outcomeSentence(receiver, channel)}`));
    if (tried.some(({ outcome }) => outcome === 'failed')) process.exitCode = exitCodes.failed;
  }
}

/**
 * Treats a refused send as "nothing sent", so that a paused receiver, for example, doesn't hide the outcomes of the
 * others.
 */
function ignoreRefusal(error: unknown): SentNow {
  if (error instanceof DeliveryStateError) return nothing;
  throw error;
}
