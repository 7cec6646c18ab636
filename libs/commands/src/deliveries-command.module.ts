import { type DynamicModule, Module, type Type } from '@nestjs/common';
import { type Given, OptionPath } from '../../options/src';
import { DeliveriesOptionsError, placeOptions } from '../../queue/src';
import type { DeliveriesCommand } from './command';
import { type DeprecatedCommandOptions, deprecatedOptions, deprecatedProviders } from './deprecated';
import { CancelCommand, CleanUpCommand, commandModuleToken, DeleteChannelCommand, RetryCommand } from './operations';
import { PauseCommand, ResumeCommand } from './pause.command';
import { OperationsListCommand } from './operations-list.command';
import { ReceiversCommand, SituationCommand } from './situation';
import { SendNowCommand } from './send-now.command';
import { FailuresCommand } from './failures.command';
import { ActivityCommand, LogCommand } from './history';
import { RunNowCommand, SchedulesCommand } from './schedules.command';
import { SearchCommand } from './search.command';
import { StoryCommand } from './story.command';
import { ListCommand, ShowCommand, StatsCommand } from './list-and-show';
import { DoctorCommand } from './doctor.command';
import { DrainCommand } from './drain.command';
import { MigrateCommand } from './migrate.command';
import { HandlersCommand } from './handlers.command';
import { ProcessesCommand, UnsubscribeCommand } from './processes.command';
import { ReplayCommand, ReplaysCommand } from './replay.command';

/** All commands, in the order of the help. */
export const commands: readonly Type<DeliveriesCommand>[] = [
  MigrateCommand,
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
export interface DeliveriesCommandOptions extends Given<typeof commandOptions>, DeprecatedCommandOptions {}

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
    const { name, ...deprecated } = place.read({ ...commandOptions, ...deprecatedOptions }, options);
    return {
      module: DeliveriesCommandModule,
      providers: [
        { provide: commandModuleToken, useValue: name },
        ...commands,
        ...deprecatedProviders({ ...deprecated, name, commands }),
      ],
    };
  }
}
