import {
  mediansIn,
  ratiosIn,
  takeTurns,
  type Figures,
  type Line,
  type Measurement,
  type MedianOf,
  type Part,
  type RatioOf,
  type Ratios,
  type Run,
} from '../part';
import type { Order } from '../queue/stage';

export interface OrderedLine extends Omit<Line, 'contenders'> {
  readonly contenders: Readonly<Record<string, Order>>;
  /** The contenders of a round run at the same time, and their scenarios take turns. */
  readonly sideBySide?: boolean;
}

export const perSecond = { rate: '/s' };

/** A part whose contenders each run in their own process and database. */
export function queuePart(
  name: string,
  about: string,
  lines: (run: Run) => readonly OrderedLine[],
  ratios: (ratio: RatioOf, median: MedianOf) => Ratios,
): Part {
  return {
    name,
    about,
    async run(run) {
      const measured: Measurement[] = [];
      const all = lines(run);
      await Promise.all(all.flatMap((line) => Object.values(line.contenders).map((order) => run.stage.prepare(order))));
      for (const line of all) {
        let round: Figures[] = [];
        const nextOfRound = async (): Promise<Figures> => {
          if (round.length === 0) round = await run.stage.measureSideBySide(Object.values(line.contenders));
          return round.shift()!;
        };
        const contenders = Object.entries(line.contenders).map(([contender, order]) => [
          contender,
          line.sideBySide ? nextOfRound : () => run.stage.measure(order),
        ]);
        measured.push(...(await takeTurns({ ...line, contenders: Object.fromEntries(contenders) }, run)));
      }
      return { measured, ratios: ratios(ratiosIn(measured), mediansIn(measured)) };
    },
  };
}

/** The same order for several contenders. */
export const each = (contenders: readonly string[], order: Omit<Order, 'contender'>): OrderedLine['contenders'] =>
  Object.fromEntries(contenders.map((contender) => [contender, { contender, ...order }]));
