// A separate entry point, so that applications don't load the command line.
export { DeliveriesCommandModule, type DeliveriesCommandOptions } from './deliveries-command.module';
export { runCommands } from './run-commands';
