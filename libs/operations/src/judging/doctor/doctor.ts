import { Injectable } from '@nestjs/common';
import {
  ChannelRegistry,
  citusObstacle,
  copyObstacles,
  encodingObstacle,
  everyChannel,
  handlersChannel,
  isBeingRestored,
  isCopy,
  isIncoming,
  isSubscribed,
  type LocalHandler,
  missingGrants,
  neededRights,
  onlyRow,
  OwnDatabase,
  type Part,
  partNames,
  partOf,
  pausedAsCopy,
  Queue,
  QueueSchema,
  resolveWithPg,
  emailHandlersChannel,
  KnownHandlers,
  queuedEmailHandler,
  readOnlyObstacle,
  readServer,
  readSystemIdentifier,
  refusedSettings,
  SchemaBehindError,
  type ServerProperties,
  WakeUps,
  webhooksChannel,
  WorkerDatabase,
} from '../../../../queue/src';
import { overdueSql } from '../../../../monitoring/src';
import { secondMs } from '../../../../utils/src';
import type { SelfPauseFacts } from '../situation/facts/facts';
import { isSendingSql, selfPausesSql } from '../situation/facts/facts.sql';
import { firstLine, plainLine } from '../situation/text/first-line';
import { inWords } from '../situation/text/reasons';
import { checksOmitted } from '../situation/rules/finding';
import { judge } from '../situation/rules/judge';
import { QueueState } from '../situation/queue-state';
import {
  pausedObstacle,
  type PauseRow,
  channelPausesSql,
  sendingWindowMs,
  unknownAfterSeconds,
  unknownChannelsSql,
} from '../situation/facts/queue-watch';
import { isRelayOutage } from '../../built-in-channels/judging/relay-outages';
import { isWebhookFault } from '../../built-in-channels/judging/webhook-faults';
import type { Situation } from '../situation/situation';
import { checkCancelledEmails } from '../../built-in-channels/judging/cancelled-emails';
import { connectionProblem, errorMessage } from './connection-problem';
import { type Finding, noteVerdict, okVerdict, verdictsOrOk, problem, type Topic, type Verdict } from './finding';
import { checkFunctionRights } from './function-rights';
import { checkOldProcesses } from './old-processes';
import { checkOpenTables } from './open-tables';

/** The results of one of the doctor's checks. */
type Verdicts = readonly Verdict[];

/**
 * Diagnoses the connection, settings, tables, rights and backlog for the command `doctor`. It uses the module's
 * connections, and changes nothing.
 */
@Injectable()
export class Doctor {
  constructor(
    private readonly queue: Queue,
    private readonly database: OwnDatabase,
    private readonly workers: WorkerDatabase,
    private readonly schema: QueueSchema,
    private readonly wakeUps: WakeUps,
    private readonly channels: ChannelRegistry,
    private readonly state: QueueState,
    private readonly handlers: KnownHandlers,
  ) {}

  /** Runs all checks and returns their findings. Skips the checks that an earlier problem makes pointless. */
  async examine(): Promise<Finding[]> {
    let server: ServerProperties;
    try {
      server = await readServer(this.database);
    } catch (error) {
      return [{ topic: 'connection', ...problem(connectionProblem(error)) }];
    }
    const findings: Finding[] = [];
    const check = async (topic: Topic, work: () => Verdicts | Promise<Verdicts>): Promise<boolean> => {
      const verdicts = await (async () => work())().catch((error: unknown) => [
        problem({
          problem: `The check failed: ${errorMessage(error)}`,
          action: 'Solve the other problems, and try again.',
        }),
      ]);
      findings.push(...verdicts.map((verdict) => ({ topic, ...verdict })));
      return verdicts.every(({ status }) => status !== 'problem');
    };
    await check('connection', () => this.checkConnection(server));
    await check('settings', () => checkSettings(server));
    if (await check('pooler', () => this.checkPooler())) await check('listen', () => this.checkListen());
    const hasTables = await check('schema', () => this.checkTables());
    if (hasTables) await check('schema', () => checkOldProcesses(this.database, this.queue.schema));
    const hasRights = await check('rights', () => this.checkRights(hasTables));
    if (hasTables) await check('rights', () => checkOpenTables(this.database, this.schema.name));
    if (hasTables && hasRights && this.hasWorkers) {
      await check('pauses', () => this.checkPauses());
      await check('deliveries', () => this.checkDeliveries());
      await check('deliveries', () => checkCancelledEmails(this.database, this.queue.schema));
    }
    return findings;
  }

  /** Whether this process is configured with workers. One without workers may use a role that can only record. */
  private get hasWorkers(): boolean {
    return this.queue.options.channelDefaults.workers > 0 || this.channels.all().some(({ workers }) => workers > 0);
  }

  /** Reports the server, database, user and TLS mode of the connection. */
  private checkConnection({ version }: ServerProperties): Verdicts {
    const { host, database, user, ssl } = resolveWithPg(this.queue.connection) ?? {};
    const isVerified = typeof ssl !== 'object' || ssl.rejectUnauthorized !== false;
    const tlsCaveat = isVerified ? '' : ', without verifying the certificate';
    const tls = ssl ? `with TLS${tlsCaveat}` : 'without TLS';
    const transport = this.queue.connection.stream ? '' : `, ${tls}`;
    return [okVerdict(`PostgreSQL ${version}, database "${database}" on ${host}, as "${user}"${transport}.`)];
  }

  /** Reports whether workers connect directly or through a connection pooler. */
  private async checkPooler(): Promise<Verdicts> {
    await this.workers.query('deliveries_doctor', 'SELECT', []);
    if (!this.workers.isPooled) return [okVerdict('Workers connect directly.')];
    return [
      noteVerdict({
        problem: 'Workers connect through a pooler.',
        action: this.workers.poolerAdvice ?? 'That works, and costs about as much as a direct connection.',
      }),
    ];
  }

  /** Checks that PostgreSQL's notifications reach this process. */
  private async checkListen(): Promise<Verdicts> {
    const { state, warning } = await this.wakeUps.tryListening();
    if (warning === undefined) return [okVerdict(state === 'off' ? 'LISTEN is turned off.' : 'Notifications arrive.')];
    const action =
      "If your application sets the option listen, run this command in your own command line: npx nest-deliveries doesn't know your options.";
    return [problem({ problem: warning, action })];
  }

  /** Checks that the schema is up to date, its triggers are enabled, and Citus doesn't interfere. */
  private async checkTables(): Promise<Verdicts> {
    try {
      await this.schema.requireCurrent();
    } catch (error) {
      if (error instanceof SchemaBehindError) return [{ status: 'problem', text: error.message }];
      throw error;
    }
    const disabled = await this.database.rows<{ name: string }>(disabledTriggersSql, [this.schema.name]);
    const found = disabled.map(({ name }) =>
      problem({ problem: `Triggers of ${name} are disabled.`, action: `Run ALTER TABLE ${name} ENABLE TRIGGER ALL.` }),
    );
    const citus = await citusObstacle(this.database, this.queue.schema);
    if (citus) found.push(problem(citus));
    return verdictsOrOk(found, `Schema "${this.schema.name}" is up to date.`);
  }

  /** Reports the grants that the role lacks. They are only a note for features that this process doesn't use. */
  private async checkRights(hasTables: boolean): Promise<Verdicts> {
    const missing = await this.database.read((run) => missingGrants(run, this.schema.name, { tables: neededRights }));
    const lacks = (part: Part, isUsed: boolean): Verdict[] => {
      const grants = missing.filter(({ name }) => partOf(name) === part).map(({ grant }) => grant);
      const obstacle = { problem: `The role lacks rights that ${partNames[part]} needs.`, action: grants.join(' ') };
      return grants.length === 0 ? [] : [(isUsed ? problem : noteVerdict)(obstacle)];
    };
    const mayLackEmailRights = missing.some(({ name }) => partOf(name) === 'emails') && (await this.queuesEmails());
    const lacksRates = missing.some(({ name }) => partOf(name) === 'rates');
    const lacksTenantRates =
      missing.some(({ name }) => partOf(name) === 'tenantRates') &&
      (await this.handlerLimits()).some(({ perSecondPerTenant }) => perSecondPerTenant);
    const found = [
      ...lacks('queue', this.hasWorkers),
      ...(mayLackEmailRights ? lacks('emails', this.hasWorkers && this.queue.queuedEmails !== undefined) : []),
      ...lacks('rates', this.hasWorkers && lacksRates && (await this.usesRates())),
      ...(lacksTenantRates ? lacks('tenantRates', this.hasWorkers) : []),
      ...lacks('webhooks', this.hasWorkers && this.channels.names().includes(webhooksChannel)),
      ...lacks('inbox', false),
      ...(await checkFunctionRights(this.database, this.schema.name)),
    ];
    const allClear =
      missing.length === 0
        ? 'The role has all rights.'
        : 'The role has the rights for what has run here so far. Another feature may need more, which "grants" prints.';
    return hasTables ? verdictsOrOk(found, allClear) : found;
  }

  /** Whether this process has webhooks or a limit for emails, or a handler of any process has a rate limit. */
  private async usesRates(): Promise<boolean> {
    if (this.channels.names().includes(webhooksChannel)) return true;
    if (this.queue.channelRights.some(({ tables }) => 'webhook_paces' in tables)) return true;
    return (await this.handlerLimits()).some(({ perSecond, perSecondPerTenant }) => perSecond ?? perSecondPerTenant);
  }

  /** Returns the rate limits of the handlers of all processes. */
  private async handlerLimits(): Promise<Pick<LocalHandler, 'perSecond' | 'perSecondPerTenant'>[]> {
    const stored = await this.handlers.refresh().catch(() => []);
    return [...this.handlers.local, ...stored.map(({ settings }) => settings)];
  }

  /** Whether this or another process on the database has `EmailQueue`. Others need no rights on its table. */
  private async queuesEmails(): Promise<boolean> {
    if (this.queue.queuedEmails) return true;
    // The role may lack the right to read the handlers too, which is reported with the other grants.
    const stored = await this.handlers.refresh().catch(() => []);
    return stored.some(({ channel, name }) => channel === emailHandlersChannel && name === queuedEmailHandler);
  }

  /** Reports paused channels, and whether the database is a copy that must not send. */
  private async checkPauses(): Promise<Verdicts> {
    const { schema } = this.queue;
    const copyRows = await this.database.rows<Record<'restoring' | 'subscribed' | 'moved', boolean>>(
      `SELECT ${isBeingRestored(schema, 'database_identity')} AS restoring, ${isSubscribed(schema)} AS subscribed,
              EXISTS (SELECT FROM ${schema}.database_identity i WHERE i.only_row AND ${isCopy('$1::text')}) AS moved`,
      [await readSystemIdentifier((text) => this.database.rows(text))],
    );
    const copy = onlyRow(copyRows);
    if (copy.restoring || copy.subscribed) {
      return [problem(copyObstacles[copy.restoring ? 'restoring' : 'subscribed'])];
    }
    const pauses = await this.readPauses([...this.channels.names(), ...(await this.waitingChannels())]);
    const found = pauses.map((pause) =>
      (pause.reason === 'operator' ? noteVerdict : problem)(pausedObstacle(pause)[1]),
    );
    if (copy.moved && !pauses.some(({ reason }) => reason === pausedAsCopy)) found.push(problem(unpausedCopyProblem));
    return verdictsOrOk([...found, ...(await this.checkSelfImposedPauses(pauses))], 'No channel is paused.');
  }

  /**
   * Reports the pauses that channels have set themselves and that `listed` lacks, such as for one of several
   * transports. Channels with the same problem share one verdict.
   */
  private async checkSelfImposedPauses(listed: readonly PauseRow[]): Promise<Verdicts> {
    const selfImposed = await this.database.rows<SelfPauseFacts>(selfPausesSql(this.queue.schema));
    const adviceByProblem = new Map(selfImposed.map((pause) => [pause.problem, pause.advice]));
    for (const { channel, reason, problem: text } of selfImposed) {
      if (listed.some((pause) => pause.channel === channel && pause.reason === reason)) adviceByProblem.delete(text);
    }
    return [...adviceByProblem].flatMap(([text, action]): Verdicts =>
      text === null ? [] : [{ status: 'problem', text, ...(action !== null && { action }) }],
    );
  }

  /** Reports overdue deliveries: problems of handlers, channels that no process sends, and workers that are behind. */
  private async checkDeliveries(): Promise<Verdicts> {
    const { schema, options } = this.queue;
    const channels = await this.waitingChannels();
    const paused = (await this.readPauses(channels)).map(({ channel }) => channel);
    const handlerSituations = await this.handlerProblems();
    const found = handlerSituations.map(situationToVerdict);
    const isExplained = (channel: string): boolean =>
      paused.includes(everyChannel) ||
      paused.includes(channel) ||
      handlerSituations.some(
        (situation) =>
          situation.kind === 'not_sending' && (situation.channel === channel || situation.error === 'crashed'),
      );
    for (const channel of channels.filter((name) => !isIncoming(name) && !isExplained(name))) {
      const late = onlyRow(await this.database.rows<{ overdue: number | null }>(overdueSql(schema), [channel]));
      const overdueSeconds = Math.round(late.overdue ?? 0);
      const isHandlers = channel === handlersChannel;
      const due = `A delivery of ${isHandlers ? 'a handler' : `channel "${channel}"`} has been due for ${overdueSeconds} s`;
      if (overdueSeconds > unknownAfterSeconds + options.pollInterval / secondMs && !(await this.isSending(channel))) {
        const action = isHandlers
          ? unrunHandlerAdvice
          : `Start a process that has the channel's class and workers, and whose option run includes it. If the channel was removed, use the command "delete-channel ${channel}".`;
        found.push(problem({ problem: `${due}, and no process ${isHandlers ? 'runs' : 'sends'} it.`, action }));
      } else if (overdueSeconds * secondMs > options.health.maxPendingAge) {
        found.push(
          problem({ problem: `${due}: the workers are behind.`, action: 'Raise concurrency, or add processes.' }),
        );
      }
    }
    return verdictsOrOk(
      found,
      paused.length > 0 ? 'No delivery is overdue, except in paused channels.' : 'No delivery is overdue.',
    );
  }

  /** Whether any process sends deliveries of this channel. */
  private async isSending(channel: string): Promise<boolean> {
    const sql = isSendingSql(this.queue.schema);
    return onlyRow(await this.database.rows<{ sending: boolean }>(sql, [channel, sendingWindowMs])).sending;
  }

  /** Returns the problems that the dashboard reports about handlers, their processes, and the application's receivers. */
  private async handlerProblems(): Promise<Situation[]> {
    const situation = inWords(judge(await this.state.load()));
    const usualWaitMs = unknownAfterSeconds * 1_000 + this.queue.options.pollInterval;
    return [situation, ...situation.further].filter((finding) => {
      const { kind, harm, handler, error, since, at } = finding;
      if (isRelayOutage(finding) || isOutageOfOwnReceiver(finding)) return true;
      if (kind === 'obstacle' && (error === 'no_answer' || error === checksOmitted)) return true;
      if (harm === 'at_risk') return kind !== 'sender_fails';
      return handler && (kind === 'not_sending' ? at.getTime() - since!.getTime() > usualWaitMs : harm);
    });
  }

  /** Returns the names of all channels that have pending deliveries. */
  private async waitingChannels(): Promise<string[]> {
    const rows = await this.database.rows<{ channel: string }>(unknownChannelsSql(this.queue.schema), [[]]);
    return rows.map(({ channel }) => channel);
  }

  /** Reads the pauses that stop these channels. */
  private readPauses(channels: readonly string[]): Promise<PauseRow[]> {
    return this.database.rows<PauseRow>(channelPausesSql(this.queue.schema), [channels]);
  }
}

/** Whether a situation warns that a handler or a whole channel keeps failing. Other lanes are customers' receivers. */
const isOutageOfOwnReceiver = ({ kind, severity, handler, receiver }: Situation): boolean =>
  kind === 'receiver_fails' && severity === 'warning' && (Boolean(handler) || receiver?.lane === null);

/**
 * Converts a situation into a verdict. Warnings become notes, so that a failed delivery can't block the deployment of
 * its fix. So do webhooks that wait for a corrected format or a storage key.
 */
const situationToVerdict = (situation: Situation): Verdict => ({
  status: situation.severity === 'critical' && !isWebhookFault(situation) ? 'problem' : 'note',
  text: plainLine(firstLine({ ...situation, advice: null, isOnly: false, further: [] })),
  ...(situation.advice !== null && { action: situation.advice }),
});

/** Checks the server's encoding and settings, and that it accepts writes. */
function checkSettings(server: ServerProperties): Verdicts {
  const found = [
    encodingObstacle(server),
    ...refusedSettings(server),
    server.isReadOnly ? readOnlyObstacle : undefined,
  ];
  return verdictsOrOk(
    found.flatMap((obstacle) => (obstacle ? problem(obstacle) : [])),
    'The encoding is UTF8, and no setting is in the way.',
  );
}

/** The problem to report for a copied database that no process has paused yet. */
const unpausedCopyProblem = {
  problem:
    'This database is a copy, such as a restored dump. The first process with workers pauses it if it has deliveries.',
  action: 'If it may send to real receivers, start a process, and then run "npx nest-deliveries resume --all".',
};

/** Selects the tables of a schema that have disabled triggers. $1 schema */
const disabledTriggersSql = `
SELECT DISTINCT format('%I.%I', n.nspname, c.relname) AS name
  FROM pg_namespace n JOIN pg_class c ON c.relnamespace = n.oid JOIN pg_trigger t ON t.tgrelid = c.oid
 WHERE n.nspname = $1 AND t.tgenabled IN ('D', 'R')`;

/**
 * The advice for handler deliveries that no process runs. It doesn't suggest `delete-channel`, because that would
 * delete the deliveries of all handlers.
 */
const unrunHandlerAdvice =
  'Start a process that has their handler and workers. If the handler was removed or renamed, restore it, or find its deliveries with ' +
  '"list --channel handlers --status pending" and cancel them.';
