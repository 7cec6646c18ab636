import { DeliveriesLogger } from '../../../../options/src';
import { minuteMs } from '../../../../utils/src';

/** The values of the label `outcome` in the inbox's metric. */
const metricOutcomes = ['stored', 'duplicate', 'ignored', 'rejected', 'not_stored'] as const;
/** What the inbox did with a received message, as its metric reports it. */
type MetricOutcome = (typeof metricOutcomes)[number];

/** How one result of a received message is stored, counted and logged. */
interface ReasonDetails {
  readonly outcome: 'accepted' | 'refused' | 'ignored';
  /** The label of the metric. */
  readonly metricOutcome?: MetricOutcome;
  /** The text that completes "A message from …" in the log. */
  readonly logText?: string;
}

/** Describes a result that refuses a message, from its metric label and the cause to log. */
const refusalDetails = (label: MetricOutcome, cause: string): ReasonDetails => ({
  outcome: 'refused',
  metricOutcome: label,
  logText: `was refused, because ${cause}`,
});

/** The possible results of a received request or message. The names are stored in `webhook_senders`. */
const reasonDetails = {
  stored: { outcome: 'accepted', metricOutcome: 'stored' },
  duplicate: { outcome: 'accepted', metricOutcome: 'duplicate' },
  /** A controller has verified a request of a sender that doesn't use the inbox. */
  verified: { outcome: 'accepted' },
  unknown_kind: {
    outcome: 'ignored',
    metricOutcome: 'ignored',
    logText: 'was ignored, because no handler selects its kind. Add a handler, or stop subscribing to the kind',
  },
  unsigned: refusalDetails(
    'rejected',
    'its signature is missing. If it came from the sender, check that it signs its requests',
  ),
  signature: refusalDetails(
    'rejected',
    'its signature is missing or wrong. If it came from the sender, check the secret',
  ),
  timestamp: refusalDetails('rejected', "its signed time is outside the tolerance. Check this server's clock"),
  size: refusalDetails('rejected', "it exceeds the sender's limit. If it came from the sender, raise limit"),
  unreadable: refusalDetails('rejected', 'its body was cut off or could not be decompressed'),
  /** A broker's message was dead-lettered. The consumer logs each one, with where it went. */
  set_aside: { outcome: 'refused', metricOutcome: 'rejected' },
  invalid: refusalDetails('not_stored', 'the inbox can never store it'),
  unavailable: refusalDetails('not_stored', 'it could not be verified or stored now'),
  /** The sender's broker can't be consumed. `Obstacles` logs why. */
  disconnected: { outcome: 'refused' },
  /** The sender's broker is consumed again. */
  connected: { outcome: 'accepted' },
} satisfies Record<string, ReasonDetails>;

/** The name of what happened to a received request or message, such as `stored` or `signature`. */
export type Reason = keyof typeof reasonDetails;

/** A count of one sender's messages that had the same result, since the last write to `webhook_senders`. */
export interface SenderResult {
  readonly source: string;
  readonly outcome: ReasonDetails['outcome'];
  readonly reason: Reason;
  readonly kind: string | undefined;
  /** Why the broker can't be consumed, if the reason is `disconnected`. */
  readonly problem?: string | undefined;
  readonly count: number;
  /** The time of the last message, by `performance.now()`. */
  readonly at: number;
}

/**
 * The minimum time between two log lines with the same sender and reason. Anyone can send invalid requests, so they
 * must not fill the log.
 */
const logIntervalMs = 10 * minuteMs;

/** Returns a message's kind if it is safe for logs and operators: 1 to 255 printable ASCII characters. */
export const displayableKind = (kind: string | undefined): string | undefined =>
  /^[\x20-\x7e]{1,255}$/.test(kind ?? '') ? kind : undefined;

/**
 * Counts and logs the results of each sender's requests, in memory. It ignores senders that are not in the option
 * `receive`.
 */
export class SenderLog {
  /** The Prometheus counter of received messages, by sender and outcome. */
  readonly metric = {
    name: 'deliveries_inbox_messages_total',
    help: 'Messages that this process received, by sender and outcome.',
    type: 'counter',
    aggregator: 'sum',
    read: (): { labels: Record<string, string>; value: number }[] =>
      [...this.counts].flatMap(([sender, counts]) =>
        [...counts].map(([outcome, value]) => ({ labels: { sender, outcome }, value })),
      ),
  } as const;

  /** Called with each result, so that the inbox can write it to `webhook_senders`. */
  onResult: ((noted: SenderResult) => void) | undefined;
  private readonly logger = new DeliveriesLogger('Webhooks');
  /** The number of messages by sender and metric label. */
  private readonly counts: ReadonlyMap<string, Map<MetricOutcome, number>>;
  /** When each pair of reason and sender was last logged, by `performance.now()`. */
  private readonly loggedAt = new Map<string, number>();

  constructor(senders: readonly string[]) {
    this.counts = new Map(senders.map((sender) => [sender, new Map(metricOutcomes.map((label) => [label, 0]))]));
  }

  /**
   * Records the result of one message: counts it, passes it to the listener, and logs it at a limited rate.
   *
   * @param details.cause a sentence without secrets or content
   */
  record(
    source: string,
    reason: Reason,
    details: Partial<Record<'kind' | 'cause' | 'problem', string | undefined>> = {},
  ): void {
    const counts = this.counts.get(source);
    if (!counts) return;
    const { outcome, metricOutcome: label, logText }: ReasonDetails = reasonDetails[reason];
    const kind = displayableKind(details.kind);
    const at = performance.now();
    const key = `${reason} ${source}`;
    if (label) counts.set(label, counts.get(label)! + 1);
    this.onResult?.({ source, outcome, reason, kind, problem: details.problem, count: 1, at });
    if (!logText || at - (this.loggedAt.get(key) ?? -Infinity) < logIntervalMs) return;
    this.loggedAt.set(key, at);
    const withoutKind = reason === 'unknown_kind' ? ' without a kind' : '';
    const kindText = kind ? ` of kind ${JSON.stringify(kind)}` : withoutKind;
    const line = [
      `A message${kindText} from "${source}" ${logText}.`,
      details.cause,
      'This is logged once in 10 minutes.',
    ];
    this.logger[label === 'not_stored' ? 'error' : 'warn'](line.filter(Boolean).join(' '));
  }
}
