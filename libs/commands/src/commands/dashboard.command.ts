import type { Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { type INestApplication, Inject, Injectable, type LoggerService, Module } from '@nestjs/common';
import { ModuleRef, NestFactory } from '@nestjs/core';
import type { PoolConfig } from 'pg';
import { defaultSchema } from '../../../../migrations/deliveries/apply';
import { type AdminOptions, DeliveriesModule } from '../../../deliveries/src';
import { read, readActor } from '../../../operations/src';
import { excerpt, parseNumber, printable } from '../../../options/src';
import { codeOf, resolveWithPg } from '../../../queue/src';
import type { Flags } from '../base/flags';
import { OperationsCommand } from '../base/operations-command';
import { actorFlag, actorName } from '../base/shared-flags';
import { createHttpAdapter } from '../dashboard/http-adapter';
import { dashboardPath, LinkAccess, loopbackAddress } from '../dashboard/link-access';
import { describeWebhooks } from '../describe-webhooks';
import { printLines, printNote } from '../output';

/** The database that `npx nest-deliveries` has found, as options of `DeliveriesModule`. */
export interface FoundDatabase {
  readonly connection: string | PoolConfig;
  readonly schema?: string;
}

/** The injection token of the {@link FoundDatabase}. */
export const foundDatabaseToken = Symbol('nest-deliveries commands: database');

const dashboardFlags = {
  '--port <number>': { help: `the port on ${loopbackAddress}; 0 chooses a free one`, byDefault: '4747' },
  '--read-only': 'show no buttons, and refuse all changes',
  ...actorFlag,
};

/** Prints the warnings and errors of the running dashboard, such as the cause of a page that failed. */
const problemLogger: LoggerService = {
  log: () => undefined,
  warn: (message: unknown) => printNote(String(message)),
  // Nest passes the stack, if there is one, before the name of the logger.
  error: (message: unknown, ...details: unknown[]) => {
    const stack = details.slice(0, -1).filter((detail) => typeof detail === 'string');
    for (const line of [String(message), ...stack].join('\n').split('\n')) printNote(line);
  },
};

/**
 * `dashboard`: serves the dashboard until the user ends it. Nest must know routes before it starts, so the command
 * starts a second application with them. Only `npx nest-deliveries` has it, because that knows all of its options.
 */
@Injectable()
export class DashboardCommand extends OperationsCommand {
  protected readonly usage = 'dashboard';
  protected readonly description = 'Serve the dashboard on this machine, and print its link';
  protected readonly flags = dashboardFlags;

  constructor(
    modules: ModuleRef,
    @Inject(foundDatabaseToken) private readonly database: FoundDatabase,
  ) {
    super(modules);
  }

  protected async perform(_args: string[], flags: Flags<typeof dashboardFlags>): Promise<void> {
    const port = readPort(flags.port);
    const actor = readActor({ actor: actorName(flags) });
    const isReadOnly = flags.readOnly === true;
    await this.operations();
    const access = new LinkAccess();
    const databaseName = describeDatabase(this.database);
    const app = await createApplication(this.database, {
      guards: [access],
      isOperator: () => true,
      path: dashboardPath,
      api: false,
      environment: isReadOnly ? `${databaseName} (read-only)` : databaseName,
      actor: () => actor,
      canAct: () => !isReadOnly,
      canSeePayload: () => true,
    });
    app.use(access.middleware);
    const server = app.getHttpServer();
    try {
      await listen(app, port);
      app.useLogger(problemLogger);
      const stopped = stopSignal();
      printLines(
        `The dashboard of ${databaseName} is at`,
        '',
        `  ${access.link((server.address() as AddressInfo).port)}`,
        '',
        isReadOnly
          ? 'Anyone with this link can see payloads, but can change nothing.'
          : `Anyone with this link can see payloads, and change deliveries as "${actor}".`,
        'Press Ctrl-C to stop.',
      );
      await stopped;
    } finally {
      // The command doesn't wait for open pages or a slow database. The process ends soon after it returns.
      app.close().catch(() => undefined);
      server.closeAllConnections();
    }
  }
}

/** Creates the application that has the dashboard's routes. Like that of every command, it runs nothing by itself. */
function createApplication(database: FoundDatabase, admin: AdminOptions): Promise<INestApplication<Server>> {
  @Module({ imports: [DeliveriesModule.forRoot({ ...database, admin })], providers: [describeWebhooks] })
  class DashboardModule {}

  return NestFactory.create(DashboardModule, createHttpAdapter(), { logger: false, abortOnError: false });
}

/** Starts the server, and explains why a port can't be used. */
async function listen(app: INestApplication, port: number): Promise<void> {
  try {
    await app.listen(port, loopbackAddress);
  } catch (error) {
    const reason = { EADDRINUSE: 'is already in use', EACCES: 'needs more privileges' }[codeOf(error)];
    if (reason === undefined) throw error;
    throw new Error(`Port ${port} ${reason}: choose another with --port, or a free one with --port 0.`, {
      cause: error,
    });
  }
}

/** Resolves at Ctrl-C or SIGTERM. Without listeners, the first process of a container would ignore both. */
const stopSignal = (): Promise<void> =>
  new Promise((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => resolve());
  });

/** Names a database without its credentials, such as `shop on db.internal:5432`. */
function describeDatabase({ connection, schema = defaultSchema }: FoundDatabase): string {
  // The command has connected, so `pg` can read these options.
  const target = resolveWithPg(typeof connection === 'string' ? { connectionString: connection } : connection)!;
  const name = `${target.database} on ${target.host}:${target.port}`;
  return excerpt(printable(schema === defaultSchema ? name : `${name}, schema ${schema}`));
}

/** Validates `--port`. */
function readPort(text: string | undefined): number {
  const port = parseNumber(text) ?? NaN;
  return Number.isInteger(port) && port >= 0 && port < 65_536 ? port : read.refuse('port', 'must be from 0 to 65535');
}
