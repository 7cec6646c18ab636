import type {
  ProcessView,
  Replay,
  ReplayPreview,
  ReplayRequest,
  ReplaySkips,
  Unsubscribed,
} from '../../../operations/src';
import {
  described,
  flag,
  listOf,
  modelOf,
  number,
  oneOf,
  optional,
  orNull,
  text,
  time,
  uuid,
  type FieldsOf,
} from '../../../pages/src';
import type { RequestBody } from './api-model';

/** A handler as one process reports it. */
const processHandlerModel = modelOf('ProcessHandlerModel', {
  channel: text,
  name: text,
  /** The event types that the handler runs on. */
  types: listOf(text),
  subscribed: flag,
  runs: described(flag, 'False if the process only records its deliveries'),
});

/** A process of an application that uses the database, with what it runs and records. */
export const processModel = modelOf<ProcessView>('ProcessModel', {
  id: uuid,
  application: text,
  host: text,
  pid: number,
  /** The version of the application's package. */
  version: orNull(text),
  libraryVersion: orNull(text),
  applicationSchema: orNull(text),
  status: oneOf(['live', 'stopped', 'silent']),
  startedAt: time,
  /** When the process last reported its state. */
  seenAt: time,
  channels: described(listOf(text), 'The channels that it sends'),
  handlers: listOf(processHandlerModel),
  records: described(listOf(text), 'The event types that it has recorded'),
});

export const unsubscribeBody: RequestBody = {
  schema: modelOf('UnsubscribeBody', {
    handler: text,
  }),
  example: { handler: 'send-receipt' },
};

/** The response to ending the subscriptions of a removed handler. */
export const unsubscribedModel = modelOf<Unsubscribed>('UnsubscribedModel', {
  ended: described(listOf(text), 'Event types'),
  kept: described(listOf(text), 'Those that a live process subscribes to'),
  cancelled: number,
});

/** The numbers of events that a replay skips, by reason. */
const replaySkipsModel = modelOf<ReplaySkips>('ReplaySkipsModel', {
  handled: described(number, 'The handler already got them'),
  unknown: described(number, 'It may already have got them'),
  unfinished: described(number, 'Their delivery is pending or has failed'),
  purged: number,
});

/** How many stored events a replay would give to a handler, and how many it would skip. */
export const replayPreviewModel = modelOf<ReplayPreview>('ReplayPreviewModel', {
  count: number,
  capped: described(flag, 'Whether there may be more'),
  skipped: replaySkipsModel,
  until: time,
  warnings: listOf(text),
});

const replayFields: FieldsOf<Replay> = {
  id: uuid,
  channel: text,
  handler: text,
  from: orNull(time),
  until: time,
  subject: orNull(text),
  /** Whether the replay includes the events that the handler already got. */
  again: flag,
  actor: text,
  status: oneOf(['running', 'done', 'stopped']),
  /** The number of events that the preview counted when the replay began. */
  expected: number,
  capped: described(flag, 'Whether there may be more than `expected`'),
  /** The number of events that have got a delivery so far. */
  queued: number,
  skipped: replaySkipsModel,
  stalled: described(flag, 'Whether it waits for a handler that stands still'),
  startedAt: time,
  endedAt: orNull(time),
  stoppedBy: orNull(text),
};

/** A replay of stored events to one handler, with its progress. */
export const replayModel = modelOf<Replay>('ReplayModel', replayFields);

export type BegunReplay = Replay & { readonly warnings: readonly string[] };

/** The response to starting a replay. */
export const begunReplayModel = modelOf<BegunReplay>('BegunReplayModel', {
  ...replayFields,
  warnings: listOf(text),
});

export const replayBody: RequestBody = {
  schema: modelOf<ReplayRequest & { readonly over?: string }>('ReplayBody', {
    handler: text,
    channel: optional(described(text, 'Only if two channels have this handler')),
    from: optional(time),
    until: optional(time),
    subject: optional(text),
    eventId: optional(described(uuid, 'Only this event')),
    again: optional(described(flag, 'Also what the handler already got')),
    over: optional({ ...text, description: 'Spreads it evenly over this time', example: '10m' }),
  }),
  example: { handler: 'send-receipt', subject: 'ord_123', again: true },
};
