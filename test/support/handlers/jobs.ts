import { deliveryEvent, type DeliveryEvent } from 'nest-deliveries';
import { TestClock } from 'nest-deliveries/testing';
import { QueueSeam } from '../../../libs/queue/src';
import type { DeliveriesApp, TestOptions } from '../deliveries-app';

export interface Edit {
  readonly id: string;
  readonly version: number;
  readonly shop?: string;
  /** In ms since 1970. */
  readonly at?: number;
}

export const edited = deliveryEvent<Edit>('product_edited', { subject: ({ id }) => id });

export const priceWanted = deliveryEvent<Edit>('price_wanted');

export const edit = (version: number, more: Partial<Edit> = {}): DeliveryEvent =>
  edited({ id: 'lamp', version, ...more });

/** One edit each of several products. */
export const editsOf = (shop: string, count: number): DeliveryEvent[] =>
  Array.from({ length: count }, (_, n) => edit(n, { id: `${shop}-${n}`, shop }));

export const latestOnly = ({ id }: Edit): string => id;
export const tenant = ({ shop }: Edit): string | undefined => shop;
export const notBefore = ({ at }: Edit): Date | null => (at === undefined ? null : new Date(at));

export const inHours = (hours: number): number => Date.now() + hours * 3_600_000;

export const noWorkers: TestOptions = { workers: 0 };

export function clockOf({ module }: DeliveriesApp): TestClock {
  const { database, schema } = module.get(QueueSeam);
  return new TestClock(database, schema);
}

export async function sendAll({ workers }: DeliveriesApp): Promise<void> {
  while (await workers.sendDue());
}

export function gate(): { opened: Promise<void>; open: () => void } {
  let open!: () => void;
  const opened = new Promise<void>((resolve) => (open = resolve));
  return { opened, open };
}

/** @param starts in ms */
export const mostInASecond = (starts: readonly number[]): number =>
  Math.max(...starts.map((from) => starts.filter((at) => at >= from && at < from + 1_000).length));
