import { emptyQueues } from './everyday';
import { queuePart } from './queue-part';
import { shopsOf, total } from './shops';

export const atRest = 'idle, with five channels or queues';

export const idlePart = queuePart(
  'idle',
  'A process with nothing to send',
  (run) => [
    {
      what: atRest,
      units: { statements: 'a minute', [total]: 'ms a minute', connections: '' },
      contenders: shopsOf(run, { kind: 'idle', emptyQueues, minutes: 2 }),
      sideBySide: true,
      // The counts are the same each time.
      rounds: 1,
    },
  ],
  (_, median) => ({ idle_statements: median(atRest, 'ours', 'statements') }),
);
