import type {
  ProcessView,
  Replay,
  ReplayPreview,
  ReplayRequest,
  ReplaySkips,
  Unsubscribed,
} from '../../../operations/src';
import type { Duration } from '../../../options/src';
import { ApiProperty } from '../../../pages/src';
import {
  dateTimeSchema,
  nullableDateTimeSchema,
  nullableStringSchema,
  optionalDateTimeSchema,
  optionalStringSchema,
} from './field-schemas';
import type { AllFields } from './all-fields';

/** A handler as one process reports it. */
class ProcessHandlerModel {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String }) name: string;
  /** The event types that the handler runs on. */
  @ApiProperty({ type: [String] }) types: readonly string[];
  @ApiProperty({ type: Boolean }) subscribed: boolean;
  @ApiProperty({ type: Boolean, description: 'False if the process only records its deliveries' }) runs: boolean;
}

/** A process of an application that uses the database, with what it runs and records. */
export class ProcessModel implements AllFields<ProcessView, ProcessModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ type: String }) application: string;
  @ApiProperty({ type: String }) host: string;
  @ApiProperty({ type: Number }) pid: number;
  /** The version of the application's package. */
  @ApiProperty(nullableStringSchema) version: string | null;
  @ApiProperty(nullableStringSchema) libraryVersion: string | null;
  @ApiProperty(nullableStringSchema) applicationSchema: string | null;
  @ApiProperty({ enum: ['live', 'stopped', 'silent'] }) status: ProcessView['status'];
  @ApiProperty(dateTimeSchema) startedAt: Date;
  /** When the process last reported its state. */
  @ApiProperty(dateTimeSchema) seenAt: Date;
  @ApiProperty({ type: [String], description: 'The channels that it sends' }) channels: readonly string[];
  @ApiProperty({ type: [ProcessHandlerModel] }) handlers: readonly ProcessHandlerModel[];
  @ApiProperty({ type: [String], description: 'The event types that it has recorded' }) records: readonly string[];
}

export class UnsubscribeBody {
  static readonly example: object = { handler: 'send-receipt' };

  @ApiProperty({ type: String }) handler: string;
}

/** The response to ending the subscriptions of a removed handler. */
export class UnsubscribedModel implements AllFields<Unsubscribed, UnsubscribedModel> {
  @ApiProperty({ type: [String], description: 'Event types' }) ended: readonly string[];
  @ApiProperty({ type: [String], description: 'Those that a live process subscribes to' }) kept: readonly string[];
  @ApiProperty({ type: Number }) cancelled: number;
}

/** The numbers of events that a replay skips, by reason. */
class ReplaySkipsModel implements AllFields<ReplaySkips, ReplaySkipsModel> {
  @ApiProperty({ type: Number, description: 'The handler already got them' }) handled: number;
  @ApiProperty({ type: Number, description: 'It may already have got them' }) unknown: number;
  @ApiProperty({ type: Number, description: 'Their delivery is pending or has failed' }) unfinished: number;
  @ApiProperty({ type: Number }) purged: number;
}

/** How many stored events a replay would give to a handler, and how many it would skip. */
export class ReplayPreviewModel implements AllFields<ReplayPreview, ReplayPreviewModel> {
  @ApiProperty({ type: Number }) count: number;
  @ApiProperty({ type: Boolean, description: 'Whether there may be more' }) capped: boolean;
  @ApiProperty({ type: ReplaySkipsModel }) skipped: ReplaySkipsModel;
  @ApiProperty(dateTimeSchema) until: Date;
  @ApiProperty({ type: [String] }) warnings: readonly string[];
}

/** A replay of stored events to one handler, with its progress. */
export class ReplayModel implements AllFields<Replay, ReplayModel> {
  @ApiProperty({ type: String, format: 'uuid' }) id: string;
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String }) handler: string;
  @ApiProperty(nullableDateTimeSchema) from: Date | null;
  @ApiProperty(dateTimeSchema) until: Date;
  @ApiProperty(nullableStringSchema) subject: string | null;
  /** Whether the replay includes the events that the handler already got. */
  @ApiProperty({ type: Boolean }) again: boolean;
  @ApiProperty({ type: String }) actor: string;
  @ApiProperty({ enum: ['running', 'done', 'stopped'] }) status: Replay['status'];
  /** The number of events that the preview counted when the replay began. */
  @ApiProperty({ type: Number }) expected: number;
  @ApiProperty({ type: Boolean, description: 'Whether there may be more than `expected`' }) capped: boolean;
  /** The number of events that have got a delivery so far. */
  @ApiProperty({ type: Number }) queued: number;
  @ApiProperty({ type: ReplaySkipsModel }) skipped: ReplaySkipsModel;
  @ApiProperty({ type: Boolean, description: 'Whether it waits for a handler that stands still' }) stalled: boolean;
  @ApiProperty(dateTimeSchema) startedAt: Date;
  @ApiProperty(nullableDateTimeSchema) endedAt: Date | null;
  @ApiProperty(nullableStringSchema) stoppedBy: string | null;
}

/** The response to starting a replay. */
export class BegunReplayModel extends ReplayModel {
  @ApiProperty({ type: [String] }) warnings: readonly string[];
}

export class ReplayBody implements ReplayRequest {
  static readonly example: object = { handler: 'send-receipt', subject: 'ord_123', again: true };

  @ApiProperty({ type: String }) handler: string;
  @ApiProperty({ ...optionalStringSchema, description: 'Only if two channels have this handler' }) channel?: string;
  @ApiProperty(optionalDateTimeSchema) from?: Date;
  @ApiProperty(optionalDateTimeSchema) until?: Date;
  @ApiProperty(optionalStringSchema) subject?: string;
  @ApiProperty({ ...optionalStringSchema, format: 'uuid', description: 'Only this event' }) eventId?: string;
  @ApiProperty({ type: Boolean, required: false, description: 'Also what the handler already got' }) again?: boolean;
  @ApiProperty({ ...optionalStringSchema, example: '10m', description: 'Spreads it evenly over this time' })
  over?: Duration;
}
