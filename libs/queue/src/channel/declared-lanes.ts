import type { OptionPath } from '../../../options/src';
import { handlersChannel } from '../delivery/handler-rows';
import { type ChannelSettings, channelSettings, type ResolvedSettings } from '../options/channel-settings';

/** The settings that a declared lane can override. */
export const laneSettingNames = ['sendTimeout', 'maxAttempts', 'retry', 'maxAge', 'concurrency'] as const;

/** A lane that is known at startup, such as that of a handler. A channel that declares lanes claims only their destinations. */
export interface DeclaredLane {
  readonly name: string;
  readonly destinations: readonly string[];
  /** For warnings, such as `Handler "crm"`. */
  readonly title: string;
  /** For warnings: where its settings are written. */
  readonly where: string;
  /** Its attempts are ended at their timeout, so no late result counts. */
  readonly endsAtTimeout: boolean;
  /** For errors in its settings. */
  readonly place: OptionPath;
  /** Unchecked. Unlike that of a channel, its `concurrency` applies to the whole process. */
  readonly settings: Pick<ChannelSettings, (typeof laneSettingNames)[number]>;
}

/** The settings of a channel, with those of one lane instead where it has its own. */
export function settingsOfLane<Settings extends ResolvedSettings>(
  { place, settings }: DeclaredLane,
  ofChannel: Settings,
  channel: string,
): Settings {
  const own = channelSettings(place, settings, ofChannel);
  const slots = ofChannel.workers * ofChannel.concurrency;
  if (slots > 0 && (settings.concurrency ?? 0) > slots) {
    const option = `${channel === handlersChannel ? channel : `channels.${channel}`}.concurrency`;
    const rule = `must be at most ${slots}, the number of attempts that a process runs at once for all handlers`;
    place
      .at('concurrency')
      .refuse(settings.concurrency, rule, `Lower it, or raise ${option} in the options of DeliveriesModule`);
  }
  if (Array.isArray(settings.retry) && (settings.maxAttempts ?? 0) > settings.retry.length + 1) {
    const rule = `must be at most ${settings.retry.length + 1}, because there is no attempt after the last delay in retry`;
    place.at('maxAttempts').refuse(settings.maxAttempts, rule, 'Leave it out, or add delays');
  }
  return { ...ofChannel, ...own, concurrency: ofChannel.concurrency };
}

/** What a channel with declared lanes can run, as JSON for the conditions in `known-work.sql.ts`. */
export function knownWorkOf(
  { maxAge, lease }: ResolvedSettings,
  lanes: readonly (ResolvedSettings & { readonly declared: DeclaredLane })[],
): string {
  const each = lanes.map((lane) => [lane.declared.name, { maxAge: lane.maxAge, runs: lane.declared.destinations }]);
  return JSON.stringify({ maxAge, lease, lanes: Object.fromEntries(each) });
}
