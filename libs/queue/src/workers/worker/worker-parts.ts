import type { LaneHolds } from '../../channels/pause/lane-holds';
import { HandlerRates } from '../../channels/rates/handler-rates';
import type { ChannelRegistry } from '../../channels/registry/channel-registry';
import type { KnownHandlers } from '../../channels/registry/known-handlers';
import { tuning } from '../../channels/registry/tuning';
import type { WorkerDatabase } from '../../database/connections/worker-database';
import type { Queue } from '../../database/queue';
import { createHookTransactions } from '../../database/transaction/hook-transactions';
import { BacklogCheck } from '../../upkeep/incoming/backlog-check';
import type { Preparer } from '../../upkeep/incoming/preparer';
import type { AttemptObserver } from '../attempt/attempt-observer';
import type { RunnerParts } from '../attempt/attempt-runner';
import { Claimer } from '../claim/claimer';
import { HandlerSeats } from '../limits/handler-seats';
import { SoloGate } from '../limits/solo-gate';
import { Cancels } from '../send/cancels';
import { Settler } from '../settle/settler';
import { Waitlists } from '../tenant-rates/waitlists';

/** The services that all workers of a process share. */
export interface WorkerParts extends RunnerParts {
  readonly gate: SoloGate;
}

/** The providers from which the parts are made, and the ways in which they reach the workers. */
interface WorkerWiring {
  readonly queue: Queue;
  readonly database: WorkerDatabase;
  readonly channels: ChannelRegistry;
  readonly observer: AttemptObserver;
  readonly holds: LaneHolds;
  readonly handlers: KnownHandlers;
  readonly preparer: Preparer;
  /** Makes all workers claim now. */
  readonly wake: () => void;
  /** Makes the workers of all processes look for due deliveries of handlers. */
  readonly announceHandlers: () => void;
  /** Starts preparing a channel's incoming deliveries. */
  readonly prepareIncoming: (channel: string) => void;
}

/** Creates the services that all workers of a process share, and connects them with each other. */
export function createWorkerParts(wiring: WorkerWiring): WorkerParts {
  const { queue, database, channels, observer, holds, handlers, preparer, wake, prepareIncoming } = wiring;
  const { options, schema } = queue;
  const claimer = new Claimer(
    database,
    schema,
    options.paused,
    (name) => handlers.knownWorkOf(name),
    (name) => channels.get(name)?.instance[tuning]?.handlers !== undefined,
  );
  const { reactions } = preparer;
  const settler = new Settler(database, schema, ({ id, attempt }) => void claimer.uncountCrash(id, attempt), reactions);
  settler.unstored.onRelease = wake;
  return {
    claimer,
    settler,
    cancels: new Cancels(database, wiring.announceHandlers),
    holds,
    handlers,
    backlog: new BacklogCheck(database, handlers, preparer, prepareIncoming),
    reactions,
    rates: new HandlerRates(database),
    waitlists: new Waitlists(database),
    seats: new HandlerSeats(database, schema, options.pollInterval),
    gate: new SoloGate(wake),
    observer,
    errorDetails: options.errorDetails,
    ...createHookTransactions(queue),
  };
}
