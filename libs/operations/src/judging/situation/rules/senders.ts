import type { SenderTrouble } from '../../../../../monitoring/src';
import type { Finding, FindingText } from './finding';

/** Why the inbox refuses the requests of a sender, and what to do about it, by the stored reason. */
const refusalTexts: Readonly<Record<string, readonly [why: string, advice: string]>> = {
  unsigned: [
    'they have no signature',
    'That is normal for strangers. If messages are missing, check that the sender signs them.',
  ],
  signature: ['their signature is wrong', 'Check the secret of this sender, then have it send a message again.'],
  timestamp: ['their signed time is outside the tolerance', 'Check the clock of your servers.'],
  size: ['they are too large', 'Raise the limit of this sender.'],
  unreadable: ['their bodies are cut off or cannot be decompressed', 'Check the proxy in front of your application.'],
  unavailable: ['they cannot be verified or stored', 'The log of the application has the cause.'],
};

/** The severity of a sender's trouble, by how certain it is that the refused requests are real messages. */
const severityByEvidence = { certain: 'critical', likely: 'warning', none: 'note' } as const;

/** Reports a sender of the inbox whose messages are all refused or ignored, or whose broker is not consumed. */
export const senderFinding = (trouble: SenderTrouble): Finding => ({
  kind: 'sender_fails',
  severity: trouble.reason === 'unknown_kind' ? 'warning' : severityByEvidence[trouble.evidence],
  harm: trouble.evidence === 'none' ? null : 'at_risk',
  since: trouble.since,
  error: trouble.reason,
  title: trouble.source,
  ...senderText(trouble),
  actions: [],
});

/** Describes the trouble of a sender of the inbox, and says what to do. */
function senderText({ source, reason, kind, problem, count }: SenderTrouble): FindingText {
  if (reason === 'disconnected') {
    return {
      problem: problem ?? `Messages from "${source}" are not received: its broker cannot be consumed.`,
      advice: 'They wait in the broker. The log of the consuming process says what to do.',
    };
  }
  const streak = `That applies to the last ${count.toLocaleString('en-US')} in a row.`;
  if (reason === 'unknown_kind') {
    if (kind === null) {
      return {
        problem: `Messages from ${source} are ignored: they have no kind.`,
        advice: `${streak} If it is not in the field "type", return it from verify.`,
      };
    }
    return {
      problem: `Messages from ${source} are ignored: no handler selects their kind.`,
      advice: `${streak} The last one was of kind ${JSON.stringify(kind)}.`,
    };
  }
  const [why, advice] = refusalTexts[reason] ?? [
    'the inbox cannot store them',
    'The log of the application has the cause.',
  ];
  return {
    problem: `Requests ${reason === 'unsigned' ? 'to the route of' : 'from'} ${source} are refused: ${why}.`,
    advice: `${streak} ${advice}`,
  };
}
