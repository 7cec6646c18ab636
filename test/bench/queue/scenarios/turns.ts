import { gate } from '../../../support/until';
import type { Figures } from '../../part';
import type { Contender } from '../contender';
import type { Setting } from './scenario';

/**
 * Drains the backlogs of several databases in short turns, because the speed of a shared machine changes within
 * seconds.
 */
export interface Turns {
  readonly kind: 'turns';
  /** Databases by name, each with a backlog of {@link backlogOfTurns}. */
  readonly urls: Readonly<Record<string, string>>;
}

const turns = 13;
const perTurn = 6_000;

/** The rest fills the slots after the last turn. */
export const backlogOfTurns = turns * perTurn + 2_000;

/** @returns the rate in each database */
export async function drainInTurns({ contender }: Setting, { urls }: Turns): Promise<Figures> {
  const workers = [];
  for (const [name, url] of Object.entries(urls)) workers.push({ name, ms: 0, ...(await gatedWorker(contender, url)) });
  // The first turn compiles the code and plans the statements.
  for (const worker of workers) await worker.takeTurn();
  for (let turn = 1; turn < turns; turn++) for (const worker of workers) worker.ms += await worker.takeTurn();
  await Promise.all(workers.map((worker) => worker.stop()));
  return Object.fromEntries(workers.map(({ name, ms }) => [name, ((turns - 1) * perTurn * 1_000) / ms]));
}

/** A worker whose sends wait between its turns. A restart would count all pending deliveries for the metrics each time. */
async function gatedWorker(contender: Contender, url: string) {
  const slots = 1_000;
  let [begun, allowed] = [0, 0];
  let nextTurn = gate();
  let blocked = gate();
  const worker = await contender.work!(url, { concurrency: slots }, () => {
    begun += 1;
    if (begun === allowed + slots) blocked.open();
    return begun > allowed ? nextTurn.passed : undefined;
  });
  await blocked.passed;
  return {
    /** @returns ms until all slots wait again */
    async takeTurn(): Promise<number> {
      const began = performance.now();
      allowed += perTurn;
      nextTurn.open();
      [nextTurn, blocked] = [gate(), gate()];
      await blocked.passed;
      return performance.now() - began;
    },
    stop(): Promise<void> {
      nextTurn.open();
      return worker.stop();
    },
  };
}
