import type { SenderTrouble } from '../../../../../monitoring/src';
import type { Finding } from './finding';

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
  reason: { type: 'sender', trouble },
  actions: [],
});
