import type { Facts, LostWebhooks } from '../../judging/situation/facts/facts';
import { ownWebhookErrors } from './lost-webhooks.sql';
import { earliest, sumBy } from '../../judging/situation/lists';
import { webhooksChannel } from '../../../../queue/src';
import { type Finding, isSameReceiver } from '../../judging/situation/rules/finding';

// No alert fires for a customer's endpoint. These findings have a `harm`, and so an alert, because the fault is the
// application's.

/** A way in which the application can fail to send webhooks. */
type OwnFault = keyof typeof ownWebhookErrors;

/** The faults after which a message waits for its retry. A crash ends it at once. */
const retriedFaults = ['format', 'decryption'] as const;

const ownFaults: readonly OwnFault[] = [...retriedFaults, 'crash'];

/** The facts about an endpoint that say why it gets nothing. */
interface WithError {
  readonly channel: string;
  readonly error: string | null;
}

const isCausedBy =
  (fault: OwnFault) =>
  ({ channel, error }: WithError): boolean =>
    channel === webhooksChannel && ownWebhookErrors[fault].some((own) => own === error);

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
function waitingFindings(fault: (typeof retriedFaults)[number], facts: Facts): Finding[] {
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
      reason: { type: 'webhooks_wait', fault },
      waiting: sumBy(affected, ({ waiting }) => waiting),
      messages: { channel: webhooksChannel, status: 'pending', ...(sameError && { error }) },
      actions: ['see', 'send_all'],
    },
  ];
}

/** Returns the finding about webhooks that have failed. It stays until they are retried, cancelled or deleted. */
function lostFinding({ error, failed, since }: LostWebhooks): Finding {
  const fault = ownFaults.find((each) => isCausedBy(each)({ channel: webhooksChannel, error }))!;
  return {
    kind: 'obstacle',
    severity: 'warning',
    harm: 'lost',
    channel: webhooksChannel,
    since,
    error,
    reason: { type: 'webhooks_lost', fault },
    failed,
    messages: { channel: webhooksChannel, status: 'failed', error },
    actions: ['see', 'retry_all'],
  };
}
