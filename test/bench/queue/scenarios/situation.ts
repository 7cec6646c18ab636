import { ModulesContainer } from '@nestjs/core';
import { DeliveryOperations } from 'nest-deliveries';
import type { QueueState } from '../../../../libs/operations/src/judging/situation/queue-state';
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
  // The last release has this class in another folder, so the bench finds it by its name.
  const providers = [...app.get(ModulesContainer).values()].flatMap((module) => Array.from(module.providers.values()));
  const queueState = providers.find(({ name }) => name === 'QueueState')!.instance as QueueState;
  while (times.length < reads) {
    queueState.forget();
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
