import type { HandlerSettings, HandlerView, Severity } from '../../../operations/src';
import { ApiProperty } from '../../../pages/src';
import { nullableDateTimeSchema } from './field-schemas';
import type { AllFields } from './all-fields';
import { PauseModel } from './api-model';
import { ScheduleModel } from './schedule-model';

/** The numbers of a handler's successful and failed attempts in one interval of ten minutes. */
class RunsModel {
  @ApiProperty({ type: Number }) succeeded: number;
  @ApiProperty({ type: Number }) failed: number;
}

/** A handler with its settings, health, counts of deliveries and recent runs. */
export class HandlerModel implements AllFields<HandlerView, HandlerModel> {
  @ApiProperty({ type: String }) name: string;
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String, nullable: true }) application: string | null;
  /** The event types that the handler runs on. */
  @ApiProperty({ type: [String] }) events: readonly string[];
  @ApiProperty({ type: [String], description: 'Of the inbox' }) senders: readonly string[];
  @ApiProperty({ type: ScheduleModel, nullable: true }) schedule: ScheduleModel | null;
  @ApiProperty({ type: Boolean }) subscribed: boolean;
  /** Whether a live process reports that it runs the handler. */
  @ApiProperty({ type: Boolean }) hasWorker: boolean;
  @ApiProperty({ type: Object, description: 'Its options, with durations in ms' }) settings: HandlerSettings;
  @ApiProperty({ enum: ['critical', 'warning', 'note', 'ok'] }) severity: Severity;
  @ApiProperty({ type: String, description: 'For people; the words may change' }) label: string;
  @ApiProperty({ type: [PauseModel] }) pauses: readonly PauseModel[];
  @ApiProperty({ type: Number }) running: number;
  @ApiProperty({ type: Number }) due: number;
  @ApiProperty({ type: Number }) retrying: number;
  @ApiProperty({ type: Number }) scheduled: number;
  @ApiProperty({ type: Number }) failed: number;
  @ApiProperty({ type: Number, description: 'Those of `due` that wait behind a failure' }) blocked: number;
  @ApiProperty({ type: Boolean, description: 'Whether the counts are estimates' }) capped: boolean;
  /** When the handler's longest running attempt began. */
  @ApiProperty(nullableDateTimeSchema) runningSince: Date | null;
  @ApiProperty(nullableDateTimeSchema) nextRetryAt: Date | null;
  @ApiProperty(nullableDateTimeSchema) nextScheduledAt: Date | null;
  @ApiProperty({ type: [RunsModel], description: 'Attempts per ten minutes' }) lastHour: readonly RunsModel[];
  /** The mean duration of the handler's attempts in the last hour, or else of its latest ones. */
  @ApiProperty({ type: Number, nullable: true }) averageMs: number | null;
  @ApiProperty(nullableDateTimeSchema) lastRunAt: Date | null;
}
