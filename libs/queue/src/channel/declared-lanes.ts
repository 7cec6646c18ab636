import type { OptionPath } from '../../../options/src';
import { handlersChannel } from '../delivery/handler-rows';
import { type ChannelSettings, channelSettings, type ResolvedSettings } from '../options/channel-settings';

/** The settings that a declared lane can override. */
export const laneSettingNames = ['sendTimeout', 'maxAttempts', 'retry', 'maxAge', 'concurrency'] as const;

/** Settings of a lane, as they are written in one place. */
interface WrittenSettings {
  /** For errors in its settings. */
  readonly place: OptionPath;
  /** Unchecked. Unlike that of a channel, its `concurrency` applies to the whole process. */
  readonly settings: Pick<ChannelSettings, (typeof laneSettingNames)[number]>;
}

/**
 * A lane that is known at startup, such as that of a handler. A channel that declares lanes claims only their
 * destinations.
 */
export interface DeclaredLane extends WrittenSettings {
  readonly name: string;
  /** Those that this process runs. */
  readonly destinations: readonly string[];
  /** This process records for the lane, and leaves its deliveries to others. */
  readonly isOff?: boolean;
  /** For warnings, such as `Handler "crm"`. */
  readonly title: string;
  /** For warnings: where its settings are written. */
  readonly where: string;
  /** Its attempts are ended at their timeout, so no late result counts. */
  readonly endsAtTimeout: boolean;
  /** From the module's options. */
  readonly overrides?: WrittenSettings;
}

/** Where the value that counts for a setting is written. */
const sourceOf = (lane: DeclaredLane, name: keyof WrittenSettings['settings']): WrittenSettings =>
  lane.overrides?.settings[name] === undefined ? lane : lane.overrides;

/** The same for a warning. */
export const whereIs = (lane: DeclaredLane, name: keyof WrittenSettings['settings']): string =>
  sourceOf(lane, name) === lane ? lane.where : 'handlers.byName';

/**
 * The settings of a channel, with those of one lane instead where it has its own. `cap` is the lane's own
 * `concurrency`.
 */
export function settingsOfLane<Settings extends ResolvedSettings>(
  lane: DeclaredLane,
  ofChannel: Settings,
  channel: string,
): Settings & { readonly cap: number | undefined } {
  const declared = channelSettings(lane.place, lane.settings, ofChannel);
  const own = lane.overrides ? channelSettings(lane.overrides.place, lane.overrides.settings, declared) : declared;
  const ofCap = sourceOf(lane, 'concurrency');
  const cap = ofCap.settings.concurrency === undefined ? undefined : own.concurrency;
  const slots = ofChannel.workers * ofChannel.concurrency;
  if (cap !== undefined && slots > 0 && !lane.isOff) requireSlots(ofCap.place.at('concurrency'), cap, slots, channel);
  requireDelays(lane, own);
  return { ...ofChannel, ...own, concurrency: ofChannel.concurrency, cap };
}

export function requireSlots(place: OptionPath, cap: number, slots: number, channel: string): void {
  if (cap <= slots) return;
  const option = `${channel === handlersChannel ? channel : `channels.${channel}`}.concurrency`;
  const rule = `must be at most ${slots}, the number of attempts that a process runs at once for all handlers`;
  place.refuse(cap, rule, `Lower it, or raise ${option} in the options of DeliveriesModule`);
}

/** A list of delays must allow all attempts, unless one of the two settings is only the channel's. */
function requireDelays(lane: DeclaredLane, { maxAttempts = 0 }: ResolvedSettings): void {
  const [ofAttempts, ofRetry] = [sourceOf(lane, 'maxAttempts'), sourceOf(lane, 'retry')];
  const { retry } = ofRetry.settings;
  if (ofAttempts.settings.maxAttempts === undefined || !Array.isArray(retry) || maxAttempts <= retry.length + 1) return;
  const delays = ofRetry === ofAttempts ? 'retry' : `the retry of ${lane.title} in ${whereIs(lane, 'retry')}`;
  const rule = `must be at most ${retry.length + 1}, because there is no attempt after the last delay in ${delays}`;
  ofAttempts.place.at('maxAttempts').refuse(ofAttempts.settings.maxAttempts, rule, 'Leave it out, or add delays');
}

/**
 * What a channel with declared lanes can run, as JSON for the conditions in `known-work.sql.ts`. A lane that is off
 * counts as that of another application, so its backlog takes nothing from the shares of the others.
 */
export function knownWorkOf(
  { maxAge, lease }: ResolvedSettings,
  all: readonly (ResolvedSettings & { readonly declared: DeclaredLane })[],
): string {
  const lanes = all
    .filter(({ declared }) => !declared.isOff)
    .map((lane) => [lane.declared.name, { maxAge: lane.maxAge, runs: lane.declared.destinations }]);
  const others = all.filter(({ declared }) => declared.isOff).map((lane) => [lane.declared.name, lane.maxAge]);
  return JSON.stringify({ maxAge, lease, lanes: Object.fromEntries(lanes), others: Object.fromEntries(others) });
}
