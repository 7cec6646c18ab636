import type { SenderTrouble } from '../../../../../libs/monitoring/src';
import { builder, headlines, minutesAgo, situation } from './facts';

const stripe = { source: 'stripe', since: minutesAgo(5), count: 24 };
const sender = builder<SenderTrouble>({
  ...stripe,
  reason: 'signature',
  evidence: 'certain',
  kind: null,
  problem: null,
});
const ignored = { reason: 'unknown_kind' };

it.each<[Partial<SenderTrouble>, string]>([
  [{}, 'critical: Requests from stripe are refused: their signature is wrong'],
  [{ evidence: 'likely' }, 'warning: Requests from stripe are refused: their signature is wrong'],
  [
    { evidence: 'none', reason: 'unsigned' },
    'note: Requests to the route of stripe are refused: they have no signature',
  ],
  [{ reason: 'timestamp' }, 'critical: Requests from stripe are refused: their signed time is outside the tolerance'],
  [{ reason: 'size' }, 'critical: Requests from stripe are refused: they are too large'],
  [{ reason: 'newer' }, 'critical: Requests from stripe are refused: the inbox cannot store them'],
  [ignored, 'warning: Messages from stripe are ignored: they have no kind'],
  [{ ...ignored, kind: 'paid' }, 'warning: Messages from stripe are ignored: no handler selects their kind'],
  [{ reason: 'disconnected' }, 'critical: Messages from "stripe" are not received: its broker cannot be consumed'],
])('reports a sender with %j', (trouble, headline) => {
  const facts = { senders: [sender(trouble)] };
  expect(headlines(facts)).toEqual([headline]);
  expect(situation(facts).harm).toBe(trouble.evidence === 'none' ? null : 'at_risk');
});
