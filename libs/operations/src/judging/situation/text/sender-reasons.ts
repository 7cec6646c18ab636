import type { SenderTrouble } from '../../../../../monitoring/src';
import { formatNumber } from './line-parts';
import { type Wording, wordReport } from './wording';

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

/** Describes the trouble of a sender of the inbox, and says what to do. */
export function wordSender({ source, reason, kind, problem, count }: SenderTrouble): Wording {
  if (reason === 'disconnected') {
    const advice = 'They wait in the broker. The log of the consuming process says what to do.';
    if (problem !== null) return wordReport(problem, advice);
    return { headline: `Messages from "${source}" are not received: its broker cannot be consumed`, advice };
  }
  const streak = `That applies to the last ${formatNumber(count)} in a row.`;
  if (reason === 'unknown_kind') {
    if (kind === null) {
      return {
        headline: `Messages from ${source} are ignored: they have no kind`,
        advice: `${streak} If it is not in the field "type", return it from verify.`,
      };
    }
    return {
      headline: `Messages from ${source} are ignored: no handler selects their kind`,
      advice: `${streak} The last one was of kind ${JSON.stringify(kind)}.`,
    };
  }
  const [why, advice] = refusalTexts[reason] ?? [
    'the inbox cannot store them',
    'The log of the application has the cause.',
  ];
  return {
    headline: `Requests ${reason === 'unsigned' ? 'to the route of' : 'from'} ${source} are refused: ${why}`,
    advice: `${streak} ${advice}`,
  };
}
