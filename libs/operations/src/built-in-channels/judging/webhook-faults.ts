import type { Facts, LostWebhooks } from '../../judging/situation/facts/facts';
import { ownWebhookErrors } from './lost-webhooks.sql';
import { earliest, sumBy } from '../../judging/situation/lists';
import { webhooksChannel } from '../../../../queue/src';
import { undecryptableText } from '../../judging/situation/rules/failing-receivers';
import { type Finding, isSameReceiver } from '../../judging/situation/rules/finding';

// No alert fires for a customer's endpoint. These findings have a `harm`, and so an alert, because the fault is the
// application's.

/** A way in which the application can fail to send webhooks. */
interface OwnFault {
  readonly errors: readonly string[];
  /** The headline while messages wait for their retry. Undefined if the errors end a message at once. */
  readonly whileWaiting?: string;
  /** The headline about messages that have failed. */
  readonly afterFailing: string;
  readonly advice: string;
}

const ownFaults: readonly OwnFault[] = [
  {
    errors: ownWebhookErrors.format,
    whileWaiting: "Webhooks wait, because the application's format for them fails.",
    afterFailing: "Webhooks were not sent, because the application's format for them failed.",
    advice:
      'Their receivers are not at fault. Search the log for "endpoints.formats" or "legacyHeaders", and fix that code.',
  },
  {
    errors: ownWebhookErrors.decryption,
    whileWaiting: undecryptableText(webhooksChannel).problem,
    afterFailing: "Webhooks were not sent, because the application couldn't decrypt them.",
    advice: undecryptableText(webhooksChannel).advice,
  },
  {
    errors: ownWebhookErrors.crash,
    afterFailing: 'Webhooks were given up, because their process ended during six attempts.',
    advice: 'Their receivers are not at fault. Look in the log for the cause, such as a lack of memory.',
  },
];

/** The facts about an endpoint that say why it gets nothing. */
interface WithError {
  readonly channel: string;
  readonly error: string | null;
}

const isCausedBy =
  ({ errors }: OwnFault) =>
  ({ channel, error }: WithError): boolean =>
    channel === webhooksChannel && error !== null && errors.includes(error);

/** Whether a finding is about webhooks that wait or have failed through the application's fault. */
export const isWebhookFault = ({ kind, channel, error }: Finding): boolean =>
  kind === 'obstacle' && ownFaults.some((fault) => isCausedBy(fault)({ channel: channel ?? '', error: error ?? null }));

/**
 * Blames the application for the webhooks that it can't send, for example because of a broken format.
 *
 * @returns findings that each cover all affected endpoints, and the facts without those, so that no other rule blames a
 *   customer
 */
export function judgeWebhookFaults(facts: Facts): { readonly findings: Finding[]; readonly otherFacts: Facts } {
  const retriedFaults = ownFaults.filter(({ whileWaiting }) => whileWaiting !== undefined);
  const isCustomersFault = (endpoint: WithError): boolean =>
    !retriedFaults.some((fault) => isCausedBy(fault)(endpoint));
  const lostLately = sumBy(facts.lostWebhooks, ({ failedLately }) => failedLately);
  const otherFacts: Facts = {
    ...facts,
    stuck: facts.stuck.filter(isCustomersFault),
    failing: facts.failing.filter(isCustomersFault),
    refusing: facts.refusing.filter(isCustomersFault),
    recovered: facts.recovered.filter(isCustomersFault),
    leftoverRetries: facts.leftoverRetries.filter(isCustomersFault),
    channels: facts.channels.map((channel) =>
      channel.channel === webhooksChannel
        ? { ...channel, failedLately: Math.max(0, channel.failedLately - lostLately) }
        : channel,
    ),
  };
  const findings = [
    ...retriedFaults.flatMap((fault) => waitingFindings(fault, facts)),
    ...facts.lostWebhooks.map(lostFinding),
  ];
  return { findings, otherFacts };
}

/** Returns the finding about the webhooks that wait because of a fault, if there are any. */
function waitingFindings(fault: OwnFault, facts: Facts): Finding[] {
  const stuck = facts.stuck.filter(isCausedBy(fault));
  // The success of another event type ends an endpoint's outage, but doesn't show that the fault is repaired.
  const down = [...facts.failing, ...facts.refusing, ...facts.leftoverRetries]
    .filter(isCausedBy(fault))
    .filter((endpoint) => !stuck.some((other) => isSameReceiver(other, endpoint)));
  const affected = [...stuck, ...down].filter(({ waiting }) => waiting > 0);
  const error = affected[0]?.error;
  if (!error) return [];
  const sameError = affected.every((endpoint) => endpoint.error === error);
  // A fault that hits only single messages is not critical.
  const stopsEndpoint = facts.failing.some((endpoint) => isCausedBy(fault)(endpoint) && endpoint.waiting > 0);
  return [
    {
      kind: 'obstacle',
      severity: stopsEndpoint ? 'critical' : 'warning',
      harm: 'at_risk',
      channel: webhooksChannel,
      since: earliest(affected.map(({ since }) => since)),
      error,
      sameError,
      problem: fault.whileWaiting ?? null,
      advice: fault.advice,
      waiting: sumBy(affected, ({ waiting }) => waiting),
      messages: { channel: webhooksChannel, status: 'pending', ...(sameError && { error }) },
      actions: ['see', 'send_all'],
    },
  ];
}

/** Returns the finding about webhooks that have failed. It stays until they are retried, cancelled or deleted. */
function lostFinding({ error, failed, since }: LostWebhooks): Finding {
  const { afterFailing, advice } = ownFaults.find(({ errors }) => errors.includes(error))!;
  return {
    kind: 'obstacle',
    severity: 'warning',
    harm: 'lost',
    channel: webhooksChannel,
    since,
    error,
    problem: afterFailing,
    advice: `${advice} Then retry what has failed.`,
    failed,
    messages: { channel: webhooksChannel, status: 'failed', error },
    actions: ['see', 'retry_all'],
  };
}
