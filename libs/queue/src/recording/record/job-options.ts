import { excerpt } from '../../../../options/src';

// These texts tell users what to write instead of an option of another job queue.
const retryAdvice =
  "Write retry: { first: '5s', max: '1h' }, or a list such as retry: ['5s', '1m'], in @DeliveryHandler";
const delayAdvice = 'Write delay or notBefore in @DeliveryHandler';
const latestOnlyAdvice = 'To keep one waiting job per key, write latestOnly: (event) => event.id in @DeliveryHandler';
const oncePerIdAdvice = 'To run once per id, write dedupeKey: (event) => event.id in @DeliveryHandler';
const oneUnfinishedAdvice = "To ignore repeats only until the job has ended, add dedupeUntil: 'ended'";
const retentionAdvice = 'Set retention in the options of DeliveriesModule';
const scheduleAdvice = "Pass scheduled('0 6 * * *') to @DeliveryHandler instead of an event";
const scheduleOptionAdvice =
  "Pass it to scheduled(…), as in scheduled('0 6 * * *', { timeZone: 'Europe/Berlin', disabled: false })";

/** What to write instead of the common options of BullMQ, pg-boss and `@Cron()`. */
const adviceByJobOption = new Map(
  Object.entries({
    attempts: 'Write maxAttempts in @DeliveryHandler, or maxAge for the time that the attempts should last',
    retryLimit: 'Write maxAttempts, and add 1 for the first attempt, in @DeliveryHandler',
    backoff: retryAdvice,
    retryDelay: retryAdvice,
    retryBackoff: retryAdvice,
    expireInSeconds: "Write sendTimeout: '15m', for example, in @DeliveryHandler",
    lockDuration: 'A long attempt renews its lease. To give it more time, write sendTimeout in @DeliveryHandler',
    delay: delayAdvice,
    startAfter: delayAdvice,
    priority: 'Write priority: (event) => (event.isUrgent ? 1 : 5) in @DeliveryHandler',
    jobId: `${oncePerIdAdvice}. ${oneUnfinishedAdvice}`,
    dedupeKey: oncePerIdAdvice,
    dedupeUntil: 'Write it beside dedupeKey in @DeliveryHandler',
    singletonKey: latestOnlyAdvice,
    deduplication:
      "Write dedupeKey: (event) => event.id and dedupeUntil: 'ended' in @DeliveryHandler. To debounce, write latestOnly and delay",
    debounce: `${latestOnlyAdvice}, together with delay`,
    limiter: 'Write perSecond in @DeliveryHandler',
    localConcurrency: 'Write concurrency in @DeliveryHandler',
    group:
      'Write tenant for fair shares, with perSecondPerTenant for a rate, or orderingKey for an order, in @DeliveryHandler',
    removeOnComplete: `${retentionAdvice}. To free a job's id when it has ended, write dedupeUntil: 'ended'`,
    removeOnFail: retentionAdvice,
    deadLetter: 'Give another handler the event gaveUp(event, name)',
    parent: 'Let each handler record the event for the next step',
    db: 'Write recorder.record(tx, event)',
    repeat: scheduleAdvice,
    cronTime: scheduleAdvice,
    timeZone: scheduleOptionAdvice,
    disabled: scheduleOptionAdvice,
    utcOffset: "Name a zone in scheduled(…). Two hours east of UTC is timeZone: 'Etc/GMT-2'",
    waitForCompletion: "Remove it, because a schedule's runs never overlap",
  }),
);

/** Returns what to write instead of a common option of another job queue, or undefined for any other name. */
export const adviceForJobOption = (name: string): string | undefined => adviceByJobOption.get(name);

/**
 * Creates the error for an option that was passed with a single event.
 *
 * @param place what got the option, such as `emit(…)`
 */
export function jobOptionError(place: string, name: string): TypeError {
  const advice = adviceForJobOption(name) ?? 'Remove it. The options of a job belong in @DeliveryHandler';
  return new TypeError(`${place} has no option "${excerpt(name)}", so nothing was recorded. ${advice}.`);
}
