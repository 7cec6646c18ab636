import { handlerNameOf, preparedOf } from '../../core/delivery/handler-rows';
import type { MismatchFacts } from './mismatch-facts';
import { destinationKey, epochSecondsToDate, type Mismatch, quoteName } from './mismatch';

/**
 * Returns a mismatch for each handler that has waiting deliveries but no live process. Its prepared and unprepared
 * deliveries count together. Those on hold, or behind a failure or a retry of their key, don't count.
 */
export function findMissingHandlers({ unattended, subscribed }: MismatchFacts): Mismatch[] {
  const subscriptions = new Set(subscribed.map(destinationKey));
  const found = new Map<string, Mismatch>();
  for (const { channel: stored, destination, waiting, since } of unattended) {
    const channel = preparedOf(stored);
    const handler = handlerNameOf(destination);
    const key = destinationKey({ channel, destination });
    const unsubscribeAdvice = subscriptions.has(key) ? `, run "npx nest-deliveries unsubscribe ${handler}" and` : '';
    const older = found.get(key);
    found.set(key, {
      kind: 'missing_handler',
      key: `missing:${key}`,
      problem: `Deliveries wait for the handler ${quoteName(destination)}, which no running process has.`,
      action: `Start a worker that has it. If it was removed or renamed${unsubscribeAdvice || ', restore it or'} cancel its deliveries.`,
      since: older?.since ?? epochSecondsToDate(since),
      channel,
      handler,
      destination,
      waiting: waiting + (older?.waiting ?? 0),
    });
  }
  return [...found.values()];
}
