import { outboxPrefix, webhooksChannel } from '../../core/built-in-channels/webhook-rows';
import { handlerChannels } from '../../core/delivery/handler-rows';
import type { MismatchFacts, ReportedProcess } from './mismatch-facts';
import { describeRecorder, epochSecondsToDate, type Mismatch, quoteName } from './mismatch';

/** A channel class that a live process sends, and that an application lacks whose events cause no delivery. */
export interface MissingChannel {
  readonly channel: string;
  /** The application that sends the channel. */
  readonly home: string;
  /** The application that lacks it. */
  readonly recorder: string;
  /** One of the event types that cause no delivery there. */
  readonly type: string;
  /** Since when such events miss the channel, in seconds since 1970. */
  readonly since: number;
}

/** Whether a channel is a class that gets the recorded events of its application. */
const isChannelClass = (name: string): boolean =>
  !handlerChannels.includes(name) && name !== webhooksChannel && !name.startsWith(outboxPrefix);

/**
 * Finds the channel classes that miss events. Only its code knows which events a channel wants, so this looks for event
 * types that nothing else takes either.
 *
 * @param overlapSeconds how long old and new processes may run side by side, in seconds
 */
export function findMissingChannels(facts: MismatchFacts, overlapSeconds: number): MissingChannel[] {
  const { now, processes, builds, subscribed } = facts;
  const handledTypes = new Set([...Object.values(builds).flat(), ...subscribed].map(({ type }) => type));
  const unwanted = processes.flatMap((process) =>
    Object.entries(process.recorded).flatMap(([type, { first, last, ignoredBy }]) =>
      ignoredBy && !handledTypes.has(type)
        ? { process, type, ignoredBy, first: process.startedAt + first, last: process.startedAt + last }
        : [],
    ),
  );
  const newest = new Map(processes.map((process) => [process.application, process]));
  // A job has ended, but stands for its application until that starts again.
  const isCurrent = (process: ReportedProcess): boolean =>
    process.isLive || newest.get(process.application) === process;
  const classes = new Set(processes.flatMap(({ isLive, channels }) => (isLive ? channels.filter(isChannelClass) : [])));

  return [...classes].flatMap((channel) => {
    const sender = processes.find(({ channels }) => channels.includes(channel))!;
    return [...newest.keys()].flatMap((recorder) => {
      // Events from before the channel's first start were not meant for it.
      const missed = unwanted.filter(
        ({ process, ignoredBy, last }) =>
          process.application === recorder && !ignoredBy.includes(channel) && last >= sender.startedAt,
      );
      const current = missed.find(({ process }) => isCurrent(process));
      if (!current) return [];
      const since = Math.max(sender.startedAt, Math.min(...missed.map(({ first }) => first)));
      const mayBeDeployment = recorder === sender.application || current.process.isProduction;
      if (mayBeDeployment && now - since < overlapSeconds) return [];
      return { channel, home: sender.application, recorder, type: current.type, since };
    });
  });
}

/** Builds the mismatch for a channel class that misses events. */
export const describeMissingChannel = ({ channel, home, recorder, type, since }: MissingChannel): Mismatch => ({
  kind: 'missed_events',
  key: `channel:${channel} ${recorder}`,
  problem: `Channel ${quoteName(channel)} of ${quoteName(home)} does not get the events ${quoteName(type)} that ${describeRecorder(home, recorder)}`,
  action:
    "Import its module where the events are recorded, with run: [] if that process shouldn't send. Then record the " +
    "missed events again, because a channel can't be replayed. If they aren't meant for this channel, nothing takes " +
    'them, so give them a handler or stop recording them.',
  since: epochSecondsToDate(since),
  channel,
});
