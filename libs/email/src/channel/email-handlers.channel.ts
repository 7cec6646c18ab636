// Each email handler is a lane, and no outcome puts it on hold. A hold would let one refused address delay the
// handler's other emails.
import {
  type Attempt,
  type ChannelHandler,
  type Delivery,
  type DeliveryDraft,
  type DeliveryEvent,
  HandlerDefinitionError,
  type Outcome,
  postponed,
} from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import {
  draftsOf,
  type Handler,
  handlerNames,
  type HandlerRunner,
  type OpenedMessage,
  resultOfHandler,
  rulesByHandler,
  type Source,
} from '../../../handlers/src';
import { emailHandlersChannel, nameDeliveries, noteReceipt, noteThrown, tuning, type Tuning } from '../../../queue/src';
import { emailChannel } from './email-channel';
import { type EmailResult, type EmailSender, loadAndSend } from './email-sender';
import { receiptOf } from '../answers/receipts';
import { expiryOfEmail, skipIfExpired } from './expiry';
import type { RecipientTracker } from '../recipients/recipient-tracker';

/** The options of the channel that runs `@EmailHandler` methods. */
export const emailHandlersOptions = { ...emailChannel, name: emailHandlersChannel } as const;

/** The channel of all `@EmailHandler` methods. */
export class EmailHandlersChannel implements ChannelHandler {
  /** Tells the workers the rules of the email handlers, and how to claim their deliveries. */
  readonly [tuning]: Tuning;
  private readonly logger = new DeliveriesLogger('Email');
  /** Each handler, paired with each event that it listens to. */
  private readonly subscriptions: (readonly [Handler, Source])[];
  /** The destinations for which a missing handler has been logged, so that each is logged once. */
  private readonly loggedMissingHandlers = new Set<string>();

  /** @throws HandlerDefinitionError */
  constructor(
    handlers: readonly Handler[],
    private readonly sender: EmailSender,
    private readonly runner: HandlerRunner,
    private readonly recipients: RecipientTracker,
    reads?: Tuning['reads'],
  ) {
    for (const handler of handlers) rejectUnsupportedOptions(handler);
    this.subscriptions = handlers.flatMap((handler) => handler.sources.map((source) => [handler, source] as const));
    this[tuning] = {
      // After an outage of the relay, the retry of a password reset must not wait behind those of a newsletter.
      readyBatches: 10,
      // A test then reads its emails in the order in which it caused them.
      claimsOldestByHand: true,
      // One refused or postponed email must not hold back the others of its handler.
      handlers: { rules: rulesByHandler(handlers), holdsLanes: false },
      // Alerts rely on that to report a relay that was never configured.
      countsCancelled: true,
      expiryOf: expiryOfEmail,
      reads,
    };
    nameDeliveries(this, { namesOf: (draft) => handlerNames(emailHandlersChannel, draft) });
  }

  deliveries(event: DeliveryEvent): DeliveryDraft[] {
    const listening = this.subscriptions.filter(([{ schedule }, { type }]) => type === event.type && !schedule);
    return draftsOf(listening, event);
  }

  async send(delivery: Delivery, attempt: Attempt): Promise<Outcome> {
    // No code of the application runs for an expired email, because a retry from there would be due at once.
    const skip = skipIfExpired(attempt);
    if (skip) return await this.recipients.skipOpen(delivery.id, attempt, skip);
    const { destination, payload } = delivery;
    const match = this.subscriptions.find(([, candidate]) => candidate.destination === destination);
    if (!match) return this.postponeForMissingHandler(delivery);
    const [handler, source] = match;
    const load = async (opened: OpenedMessage): Promise<EmailResult> => {
      try {
        return (await resultOfHandler(handler, opened, delivery, attempt)) as EmailResult;
      } catch (error) {
        // An InvalidEmailError becomes an outcome before the runner sees it.
        noteThrown(attempt, error, handler.place);
        throw error;
      }
    };
    const outcome = await this.recipients.guard(delivery.id, attempt, () =>
      this.runner.run({
        handler,
        delivery,
        attempt,
        isFinal: true,
        open: () => ({ payload, event: { type: source.type!, payload, isStored: true } }),
        work: (opened) => loadAndSend(this.sender, () => load(opened), delivery, attempt),
      }),
    );
    noteReceipt(attempt, receiptOf(outcome));
    return outcome;
  }

  /**
   * Postpones an email whose handler this process lacks, because newer processes have it during a deployment. The delay
   * grows with the delivery's age, in case no process has the handler.
   */
  private postponeForMissingHandler({ destination, createdAt }: Delivery): Outcome {
    if (!this.loggedMissingHandlers.has(destination)) {
      this.loggedMissingHandlers.add(destination);
      this.logger.warn(
        `This process has no @EmailHandler ${JSON.stringify(destination)}, so it leaves those emails to other processes. If you removed ` +
          'or renamed the handler, restore it or cancel its deliveries.',
      );
    }
    const ageMs = Date.now() - createdAt.getTime();
    return postponed(Math.min(30_000, Math.max(500, ageMs / 20)));
  }
}

/** Throws if an email handler uses a feature that only `@DeliveryHandler` has. */
function rejectUnsupportedOptions({
  place,
  sources,
  transactional,
  globalConcurrency,
  perSecondPerTenant,
  priority,
  batchSize,
  lane,
}: Handler): void {
  const refuse = (problem: string): never => {
    throw new HandlerDefinitionError(`@EmailHandler on ${place}: ${problem}.`);
  };
  if (sources[0]!.messages) refuse('it takes recorded events only. Let a @DeliveryHandler record one for received(…)');
  if (transactional) refuse('it cannot be transactional, because an email cannot be rolled back. Remove the option');
  if (globalConcurrency) {
    refuse(
      'globalConcurrency is only for a @DeliveryHandler. To spare the relay, set perSecond here or in EmailModule',
    );
  }
  if (perSecondPerTenant) refuse('perSecondPerTenant is only for a @DeliveryHandler. Write perSecond instead');
  if (batchSize) refuse('batchSize is only for a @DeliveryHandler, because each call sends one email. Remove it');
  if (priority) refuse('priority is only for a @DeliveryHandler. Remove it, and give urgent emails their own handler');
  const [setting] = Object.entries(lane.settings).find(([, value]) => value !== undefined) ?? [];
  if (setting) {
    refuse(`${setting} is shared by all of them. Set it in channels['${emailHandlersChannel}'] of DeliveriesModule`);
  }
}
