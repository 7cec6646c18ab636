import type { Duration } from '../../../../../options/src';
import type { DeliveryEvent } from '../../../core/delivery/delivery';

/** An event from `deliveryEvent` that can have schedules. Its payload has `at`, the planned time of a tick. */
export interface ScheduledEvent<Payload extends { at: string }> {
  (payload: Payload): DeliveryEvent;
  readonly type: string;
}

/** The options of `recorder.schedule`. It needs either `cron` and `timeZone`, or `every`. */
export type ScheduleOptions<Payload = { at: string }> = {
  /** Identifies the schedule among those of its event type, such as the id of an account: 1 to 200 characters. */
  readonly key: string | number | bigint;
  /** The shortest time between two ticks that the call accepts, at least a second. Default: `'1m'`. */
  readonly minInterval?: Duration | undefined;
  /** The person whom the schedule is about, as JSON. `operations.purge` then removes it. */
  readonly recipient?: unknown;
} & (
  | {
      /** A cron expression, as for `scheduled`. */
      readonly cron: string;
      /** The time zone of `cron`, such as `'Europe/Berlin'`. */
      readonly timeZone: string;
      readonly every?: undefined;
    }
  | {
      /** The time between two ticks, such as `'15m'`. The first comes that long after the call. */
      readonly every: Duration | (string & {});
      readonly cron?: undefined;
      readonly timeZone?: undefined;
    }
) &
  (object extends Omit<Payload, 'at'>
    ? { /** The payload of each tick, without `at`. */ readonly payload?: Omit<Payload, 'at'> | undefined }
    : { /** The payload of each tick, without `at`. */ readonly payload: Omit<Payload, 'at'> });
