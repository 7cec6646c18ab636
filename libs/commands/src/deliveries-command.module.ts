import { type DynamicModule, Module, type Type } from '@nestjs/common';
import { type Given, OptionPath } from '../../options/src';
import { DeliveriesOptionsError, placeOptions } from '../../queue/src';
import type { DeliveriesCommand } from './base/command';
import { DeleteChannelCommand } from './commands/delete-channel.command';
import { CleanUpCommand } from './commands/clean-up.command';
import { RetryCommand } from './commands/retry.command';
import { CancelCommand } from './commands/cancel.command';
import { commandModuleToken } from './base/operations-command';
import { PauseCommand } from './commands/pause.command';
import { ResumeCommand } from './commands/resume.command';
import { OperationsListCommand } from './commands/operations.command';
import { ReceiversCommand } from './commands/receivers.command';
import { SituationCommand } from './commands/situation.command';
import { SendNowCommand } from './commands/send-now.command';
import { FailuresCommand } from './commands/failures.command';
import { ActivityCommand } from './commands/activity.command';
import { LogCommand } from './commands/log.command';
import { SchedulesCommand } from './commands/schedules.command';
import { EventSchedulesCommand, RunScheduleCommand, UnscheduleCommand } from './commands/event-schedules.command';
import { RunNowCommand } from './commands/run-now.command';
import { SearchCommand } from './commands/search.command';
import { StoryCommand } from './commands/story.command';
import { StatsCommand } from './commands/stats.command';
import { ShowCommand } from './commands/show.command';
import { ListCommand } from './commands/list.command';
import { DoctorCommand } from './commands/doctor.command';
import { DrainCommand } from './commands/drain.command';
import { MigrateCommand } from './commands/migrate.command';
import { EnvironmentCommand } from './commands/environment.command';
import { GrantsCommand } from './commands/grants.command';
import { HandlersCommand } from './commands/handlers.command';
import { ProcessesCommand } from './commands/processes.command';
import { UnsubscribeCommand } from './commands/unsubscribe.command';
import { ReplayCommand } from './commands/replay.command';
import { ReplaysCommand } from './commands/replays.command';

/** All commands, in the order of the help. */
export const commands: readonly Type<DeliveriesCommand>[] = [
  MigrateCommand,
  GrantsCommand,
  EnvironmentCommand,
  DoctorCommand,
  SituationCommand,
  StatsCommand,
  ReceiversCommand,
  HandlersCommand,
  ProcessesCommand,
  FailuresCommand,
  ActivityCommand,
  ListCommand,
  SearchCommand,
  StoryCommand,
  ShowCommand,
  SendNowCommand,
  RetryCommand,
  CancelCommand,
  OperationsListCommand,
  ReplayCommand,
  ReplaysCommand,
  UnsubscribeCommand,
  SchedulesCommand,
  RunNowCommand,
  EventSchedulesCommand,
  RunScheduleCommand,
  UnscheduleCommand,
  LogCommand,
  PauseCommand,
  ResumeCommand,
  DrainCommand,
  CleanUpCommand,
  DeleteChannelCommand,
];

/** The validation rules for the options of `DeliveriesCommandModule.forRoot`. */
const commandOptions = { name: placeOptions.name };

/** Options of `DeliveriesCommandModule.forRoot`: the name of the `DeliveriesModule`, if it has one. */
export interface DeliveriesCommandOptions extends Given<typeof commandOptions> {}

/**
 * Provides the command line. Import it in a module together with `DeliveriesModule` and the channels, and run that
 * module with {@link runCommands}. Commands connect to the database on demand, and don't use the `DataSource` of
 * `TypeOrmModule`: if channels inject it, import it with `manualInitialization`.
 */
@Module({})
export class DeliveriesCommandModule {
  /**
   * Provides the commands for a `DeliveriesModule`.
   *
   * @throws DeliveriesOptionsError for an unknown option or an invalid value
   */
  static forRoot(options: DeliveriesCommandOptions = {}): DynamicModule {
    const place = new OptionPath('DeliveriesCommandModule', DeliveriesOptionsError);
    const { name } = place.read(commandOptions, options);
    return {
      module: DeliveriesCommandModule,
      providers: [{ provide: commandModuleToken, useValue: name }, ...commands],
    };
  }
}
