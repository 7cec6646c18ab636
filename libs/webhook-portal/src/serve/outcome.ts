import { setTimeout as wait } from 'node:timers/promises';
import type { MessageDetail, TenantWebhooks, WebhookAttempt } from 'nest-deliveries/webhooks';
import { lastByHand } from '../pages/message-page';

const patience = 2_000;

/** A page stops waiting for an attempt after this many ms, such as while an operator has paused the endpoint. */
export const longestWait = 120_000;

export const attemptsAt = ({ endpoints }: MessageDetail, endpointId: string): readonly WebhookAttempt[] =>
  endpoints.find((each) => each.endpointId === endpointId)?.attempts ?? [];

/**
 * Waits up to two seconds for an attempt by hand, so that the next page usually has its result.
 *
 * It always takes two seconds if no connection was made: otherwise, the time would tell refused addresses from silent
 * ones.
 *
 * @param after when the previous one began
 * @returns whether the attempt has ended
 */
export async function nextAttempt(
  webhooks: TenantWebhooks,
  messageId: string,
  endpointId: string,
  after: number,
): Promise<boolean> {
  const end = Date.now() + patience;
  for (;;) {
    const attempts = attemptsAt(await webhooks.message(messageId), endpointId);
    const isOver = lastByHand(attempts) > after;
    if ((isOver && attempts[0]!.reason !== 'not_connected') || Date.now() >= end) return isOver;
    await wait(100);
  }
}
