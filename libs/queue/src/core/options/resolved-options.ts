import type { Resolved } from '../../../../options/src';
import { manual } from './retention';
import { type ChannelDefaults, channelSettings, type commonSettings, requireBoundsInOrder } from './channel-settings';
import { isCommandProcess } from './command-process';
import { moduleOptionPath, type QueueOptions, type queueOptions } from './queue-options';

/** The resolved options that apply to the whole module, without the defaults for channels. */
type ModuleWideOptions = Omit<Resolved<typeof queueOptions>, keyof typeof commonSettings | 'dataSource'>;

/** The queue's options with defaults applied, and durations in ms. */
export interface ResolvedOptions extends Omit<ModuleWideOptions, 'migrate' | 'cleanUpInterval'> {
  /** Whether this process runs a command: it can record and operate, but runs no workers or background tasks. */
  readonly passive: boolean;
  /** Prefix of this module's timer names in Nest's `SchedulerRegistry`. */
  readonly timers: string;
  readonly migrate: boolean;
  /** The time between clean-ups in ms; `undefined` if this process cleans up only on request. */
  readonly cleanUpInterval: number | undefined;
  /** How long events are kept in ms (`retention.events`); infinite for `'manual'`. */
  readonly eventRetention: number;
  /** Settings of channels that don't override them. */
  readonly channelDefaults: ChannelDefaults;
}

/**
 * Derives the options that the queue works with: the defaults for channels, and those that depend on the environment.
 *
 * @param options the result of validating `given` with the rules of `queueOptions`
 * @throws DeliveriesOptionsError if options contradict each other
 */
export function resolveQueueOptions(
  given: QueueOptions,
  options: Resolved<typeof queueOptions>,
  name: string | undefined,
): ResolvedOptions {
  requireBoundsInOrder(moduleOptionPath, given, options);
  if (options.transaction && !options.standaloneCalls) {
    moduleOptionPath
      .at('standaloneCalls')
      .refuseSecret(
        'is required with the option transaction',
        "Set it to 'transaction' if your option joins the caller's transaction or sets a role or a tenant, and to 'direct' if " +
          'it only opens a new transaction',
      );
  }
  const { workers, concurrency, sendTimeout, lease, retry, retention: kept, ...others } = options;
  const { events, ...retention } = kept;
  const { dataSource: _dataSource, ...moduleWide } = others;
  const { maxAge: _none, ...builtInDefaults } = channelSettings(moduleOptionPath, {});
  const isProduction = process.env.NODE_ENV === 'production';
  const resolved: ResolvedOptions = {
    ...moduleWide,
    passive: false,
    name,
    timers: name === undefined ? `deliveries:${moduleWide.schema}` : `deliveries/${name}:${moduleWide.schema}`,
    migrate: moduleWide.migrate ?? !isProduction,
    cleanUpInterval: moduleWide.cleanUpInterval === false ? undefined : moduleWide.cleanUpInterval,
    eventRetention: events === manual ? Infinity : events,
    channelDefaults: { ...builtInDefaults, workers, concurrency, sendTimeout, lease, retry, retention },
  };
  return isCommandProcess() ? { ...resolved, ...commandProcessOverrides } : resolved;
}

/** The options that are forced in a process that runs a command: no workers, migrations, clean-up or metrics. */
const commandProcessOverrides = {
  passive: true,
  migrate: false,
  run: [],
  cleanUpInterval: undefined,
  metrics: false,
} as const satisfies Partial<ResolvedOptions>;
