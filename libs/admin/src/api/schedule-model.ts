import type { ExtraRun, ScheduleView } from '../../../operations/src';
import { ApiProperty } from '../../../pages/src';
import type { AllFields } from './all-fields';

/** The cron schedule of a handler, with the times of its last and next run. */
export class ScheduleModel implements AllFields<ScheduleView, ScheduleModel> {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String }) handler: string;
  @ApiProperty({ type: String, example: '0 6 * * *' }) expression: string;
  @ApiProperty({ type: String, example: 'Europe/Berlin' }) timeZone: string;
  /** The planned time of the schedule's last recorded run; null before the first. `runNow` doesn't change it. */
  @ApiProperty({ type: String, format: 'date-time', nullable: true }) lastAt: Date | null;
  @ApiProperty({ type: String, format: 'date-time', description: 'In the past if it is overdue' }) nextAt: Date;
  @ApiProperty({ type: Boolean }) paused: boolean;
  @ApiProperty({ type: Boolean, required: false, description: 'Set if it is switched off in all processes' })
  off?: true;
  @ApiProperty({
    type: String,
    format: 'date-time',
    required: false,
    description: 'A tick that was missed by more than maxAge, until a run succeeds',
  })
  skippedAt?: Date;
}

/** The request to run a scheduled handler outside its schedule. */
export class RunNowBody {
  static readonly example: object = { handler: 'daily-report' };

  @ApiProperty({ type: String }) handler: string;
  @ApiProperty({ type: String, required: false, description: 'Only if two channels have it' }) channel?: string;
}

/** The response to queuing a run of a scheduled handler outside its schedule. */
export class ExtraRunModel implements AllFields<ExtraRun, ExtraRunModel> {
  @ApiProperty({ type: String }) channel: string;
  @ApiProperty({ type: String }) handler: string;
  @ApiProperty({ type: String, format: 'uuid' }) deliveryId: string;
  @ApiProperty({ type: String, required: false, description: 'Why the run has to wait' }) warning?: string;
}
