import type { Beside } from '../queue/contender';
import type { Order } from '../queue/stage';
import { queuePart } from './queue-part';

const inOutage = 'the situation beside 50,000 retries';

const count = 50_000;
const beside = (what: Beside): Order => ({
  contender: 'ours',
  prepare: { beside: { what, count } },
  scenario: { kind: 'situation', waiting: count, reads: 5 },
});

export const outagePart = queuePart(
  'outage',
  "The dashboard's first line during an outage",
  (run) => [
    {
      what: inOutage,
      units: { time: 'ms' },
      contenders: { plain: beside('retries'), ordered: beside('ordered retries') },
      rounds: run.rounds(1, 3),
    },
  ],
  (_, median) => ({
    situation_time: median(inOutage, 'plain', 'time'),
    situation_time_ordered: median(inOutage, 'ordered', 'time'),
  }),
);
