import type { Facts } from '../facts/facts';
import { earliest, sumBy } from '../lists';
import { type Finding, isSameReceiver } from './finding';

const webhooksChannel = 'webhooks';

/** The error of a webhook that wasn't sent, because the application's format or `legacyHeaders` failed. */
const formatFailed = 'format_failed';

const hasBrokenFormat = ({ channel, error }: { readonly channel: string; readonly error: string | null }): boolean =>
  channel === webhooksChannel && error === formatFailed;

/**
 * Blames the application for its broken webhook formats.
 *
 * @returns one finding for all affected endpoints, and the facts without them, so that no other rule blames a customer
 */
export function judgeFormats(facts: Facts): { readonly findings: Finding[]; readonly otherFacts: Facts } {
  const stuck = facts.stuck.filter(hasBrokenFormat);
  const down = [...facts.failing, ...facts.refusing]
    .filter(hasBrokenFormat)
    .filter((endpoint) => !stuck.some((other) => isSameReceiver(other, endpoint)));
  const recovered = facts.recovered.filter(hasBrokenFormat);
  const affected = [...stuck, ...down, ...recovered];
  if (affected.length === 0) return { findings: [], otherFacts: facts };

  const waiting = sumBy([...stuck, ...down], (endpoint) => endpoint.waiting);
  const failed = sumBy(affected, (endpoint) => endpoint.failed);
  // A format that fails only for single messages is not worth a critical alert.
  const stopsEndpoint = facts.failing.some((endpoint) => hasBrokenFormat(endpoint) && endpoint.waiting > 0);
  const finding: Finding = {
    kind: 'obstacle',
    severity: stopsEndpoint ? 'critical' : 'warning',
    channel: webhooksChannel,
    since: earliest(affected.map(({ since }) => since)),
    error: formatFailed,
    problem: `Webhooks ${waiting > 0 ? 'wait' : 'were not sent'}, because the application's format for them ${waiting > 0 ? 'fails' : 'failed'}.`,
    advice:
      'Their receivers are not at fault. Search the log for "endpoints.formats" or "legacyHeaders", and fix that code. Then retry what has failed.',
    waiting,
    failed,
    messages: { channel: webhooksChannel, status: waiting > 0 ? 'pending' : 'failed', error: formatFailed },
    actions: waiting > 0 ? ['see', 'send_all'] : ['see', 'retry_all'],
  };
  const otherFacts: Facts = {
    ...facts,
    stuck: facts.stuck.filter((endpoint) => !hasBrokenFormat(endpoint)),
    failing: facts.failing.filter((endpoint) => !hasBrokenFormat(endpoint)),
    refusing: facts.refusing.filter((endpoint) => !hasBrokenFormat(endpoint)),
    recovered: facts.recovered.filter((endpoint) => !hasBrokenFormat(endpoint)),
    channels: facts.channels.map((channel) =>
      channel.channel === webhooksChannel
        ? { ...channel, failedLately: Math.max(0, channel.failedLately - failed) }
        : channel,
    ),
  };
  return { findings: waiting + failed > 0 ? [finding] : [], otherFacts };
}
