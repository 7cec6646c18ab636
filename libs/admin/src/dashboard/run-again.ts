import { type DeliveryOperations, handlerOf, previewText, type ReplayRequest } from '../../../operations/src';
import { hasHandlers, InvalidRequestError } from '../../../queue/src';
import type { RunAgainFacts } from './pages/run-again-page';

/**
 * Previews the replay that repeats one delivery.
 *
 * @throws DeliveryNotFoundError
 */
export async function planRunAgain(
  operations: DeliveryOperations,
  id: string,
): Promise<RunAgainFacts & { readonly request: ReplayRequest }> {
  const delivery = await operations.show(id);
  const handler = handlerOf(delivery) ?? delivery.channel;
  const request = { handler, channel: delivery.channel, eventId: delivery.eventId, again: true };
  const plan = { delivery, handler, request, warnings: [], refusal: undefined };
  if (!hasHandlers(delivery.channel)) return { ...plan, refusal: 'Only the events of handlers can be replayed.' };
  try {
    const preview = await operations.previewReplay(request);
    return preview.count === 0 ? { ...plan, refusal: previewText(preview) } : { ...plan, warnings: preview.warnings };
  } catch (error) {
    if (!(error instanceof InvalidRequestError)) throw error;
    return { ...plan, refusal: error.message };
  }
}
