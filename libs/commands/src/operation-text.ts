import { hasSucceeded, type Operation, resultsText, selectsHandlers } from '../../operations/src';
import { deliveriesInWords } from '../../queue/src';

/** The verb with which each kind of bulk operation reports its progress. */
const pastTenseVerbs = { retry: 'Retried', send: 'Queued', cancel: 'Cancelled', restore: 'Restored' } as const;

/** Returns the lines that say how far a bulk operation has got, and which deliveries it left out. */
export function operationText(operation: Operation): string[] {
  const { kind, done, expected, endedAt, gaveUp, skipped, id } = operation;
  const sent = selectsHandlers(operation.conditions) ? 'Ran' : 'Sent';
  const verb = kind === 'send' && hasSucceeded(operation) ? sent : pastTenseVerbs[kind];
  const left = [
    ...(skipped > 0 ? [`${skipped} changed in the meantime.`] : []),
    ...gaveUp.map(
      (receiver) =>
        `Stopped for ${receiver.name} after ${receiver.tried} (${receiver.error}): ${receiver.left} are as they were.`,
    ),
    ...(gaveUp[0]?.advice ? [gaveUp[0].advice] : []),
  ];
  const progress =
    `${verb} ${done === expected ? '' : `${done} of `}${deliveriesInWords(expected)}. ${resultsText(operation)}`.trimEnd();
  const goesOn = endedAt === null ? [`It continues in the background. Stop it with: operations ${id} --stop`] : [];
  const isInterim = endedAt !== null && (operation.results?.waiting ?? 0) > 0;
  return [progress, ...left, ...goesOn, ...(isInterim ? [`See the result later with: operations ${id}`] : [])];
}
