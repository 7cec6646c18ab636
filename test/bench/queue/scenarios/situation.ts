import { DeliveryOperations } from 'nest-deliveries';
import { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
import { type Figures, medianOf } from '../../part';
import { monotonic } from '../contender';
import { startApplication } from '../ours/application';
import type { Setting } from './scenario';

/** Reads the situation without its cache. */
export interface SituationReads {
  readonly kind: 'situation';
  /** The deliveries that it must report, so that no wrong answer is timed. */
  readonly waiting: number;
  readonly reads: number;
}

export async function situationReads({ url }: Setting, { waiting, reads }: SituationReads): Promise<Figures> {
  const app = await startApplication(url, { workers: 0, metrics: false, cleanUpInterval: false });
  const times: number[] = [];
  while (times.length < reads) {
    app.get(QueueState).forget();
    const began = monotonic();
    const situation = await app.get(DeliveryOperations).situation();
    times.push(monotonic() - began);
    if (![situation, ...situation.further].some((each) => each.waiting === waiting)) {
      throw new Error(`The situation does not report ${waiting} waiting deliveries: ${JSON.stringify(situation)}`);
    }
  }
  await app.close();
  return { time: medianOf(times) };
}
