import type { Provider, Type } from '@nestjs/common';
import { ProcessReports } from './channels/applications/process-reports';
import { Retentions } from './channels/applications/retentions';
import { ChannelRegistry } from './channels/registry/channel-registry';
import { KnownHandlers } from './channels/registry/known-handlers';
import { UnwantedEvents } from './channels/registry/unwanted-events';
import { DeliveryCleaner } from './upkeep/clean-up/delivery-cleaner';
import { CallerTransactions } from './database/transaction/caller-transactions';
import { Obstacles } from './database/connections/obstacles';
import { OwnDatabase } from './database/connections/own-database';
import { QueueSchema } from './database/connections/schema';
import { WorkerDatabase } from './database/connections/worker-database';
import { Preparer } from './upkeep/incoming/preparer';
import { RecordedLeases } from './recording/lease/recorded-leases';
import { Outputs } from './workers/output/outputs';
import { ChannelPauses } from './channels/pause/channel-pauses';
import { LaneHolds } from './channels/pause/lane-holds';
import { Queue } from './database/queue';
import { BuiltInEvents } from './recording/reactions/built-in-events';
import { Reactions } from './recording/reactions/reactions';
import { CommitWatch } from './database/wake-up/commit-watch';
import { RecordingBatches } from './recording/record/batches';
import { DeliveryInserter } from './recording/record/delivery-inserter';
import { DeliveryRecorder } from './recording/record/delivery-recorder';
import { Enqueuer } from './recording/record/enqueuer';
import { EventWriter } from './recording/record/event-writer';
import { PlanWriter } from './recording/record/plan-writer';
import { QueryInserter } from './recording/record/query-inserter';
import { EventScheduler } from './recording/record/schedules/event-scheduler';
import { EventTicker } from './upkeep/schedule/event-ticker';
import { Ticker } from './upkeep/schedule/ticker';
import { QueueSeam } from './seam/queue-seam';
import { TransactionalSends } from './workers/send/transactional-sends';
import { StandaloneCalls } from './database/transaction/standalone-calls';
import { SurroundingTransaction } from './database/transaction/surrounding-transaction';
import { TransactionFinder } from './database/transaction/transaction-finder';
import { TransactionOpener } from './database/transaction/transaction-opener';
import { WakeUps } from './database/wake-up/wake-ups';
import { AttemptObserver } from './workers/attempt/attempt-observer';
import { AttemptTally } from './workers/attempt/attempt-tally';
import { CatchUps } from './workers/catch-up/catch-ups';
import { DeliveryWorkers } from './workers/worker/delivery-workers';
import { MissingInitWarning } from './workers/worker/missing-init-warning';

/** The Nest providers of the queue. Applications can inject the `exported` ones, but not the `internal` ones. */
export const queueProviders: { readonly exported: readonly Type[]; readonly internal: readonly Provider[] } = {
  exported: [
    DeliveryRecorder,
    DeliveryWorkers,
    QueueSeam,
    DeliveryCleaner,
    ChannelPauses,
    WakeUps,
    AttemptTally,
    Obstacles,
    QueueSchema,
  ],
  internal: [
    ChannelRegistry,
    KnownHandlers,
    ProcessReports,
    Retentions,
    Preparer,
    Ticker,
    EventTicker,
    EventScheduler,
    Reactions,
    BuiltInEvents,
    UnwantedEvents,
    CallerTransactions,
    TransactionFinder,
    TransactionOpener,
    StandaloneCalls,
    SurroundingTransaction,
    EventWriter,
    PlanWriter,
    Enqueuer,
    RecordingBatches,
    DeliveryInserter,
    QueryInserter,
    CommitWatch,
    RecordedLeases,
    LaneHolds,
    AttemptObserver,
    TransactionalSends,
    Outputs,
    CatchUps,
    MissingInitWarning,
    // These two use factories because tests also construct them without a module.
    {
      provide: WorkerDatabase,
      inject: [Queue, Obstacles],
      useFactory: ({ connection, options, schema }: Queue, obstacles: Obstacles) =>
        new WorkerDatabase({ ...connection, max: options.connection?.max ?? options.poolSize }, obstacles, schema),
    },
    {
      provide: OwnDatabase,
      inject: [Queue],
      useFactory: ({ connection, schema }: Queue) =>
        new OwnDatabase(connection, { max: 3, name: 'nest-deliveries operations', schema }),
    },
  ],
};
