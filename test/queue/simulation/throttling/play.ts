import type { INestApplicationContext } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import type { Network } from '../driver/network';
import { outside, type Owner, world } from '../driver/world';
import { answerWebhooksWith } from '../stage/receivers';
import { announced, changed, eventTypes, handlerRuns, linkAsked, startApplication } from './application';
import type { ReceiverPlan, ThrottlingPlan, ThrottlingReport } from './plan';
import { LimitedReceiver } from './receiver';

const expectedLogs = /enableShutdownHooks|data source with the default name|testMode/;
const deliveriesSql = `SELECT status || ' ' || attempts AS state, count(*)::integer FROM deliveries.deliveries GROUP BY 1`;
const failuresSql = `
SELECT (extract(epoch FROM settled_at - created_at) * 1000)::integer AS ms
  FROM deliveries.deliveries WHERE status = 'failed' ORDER BY 1`;

interface Process {
  readonly owner: Owner;
  readonly app: INestApplicationContext;
}

/** Plays a plan in the current world. */
export async function play(plan: ThrottlingPlan, network: Network, database: string): Promise<ThrottlingReport> {
  const receivers = plan.receivers.map((each) => new LimitedReceiver(each));
  answerWebhooksWith(async (url, { id }) => {
    const receiver = receivers.find((each) => url.endsWith(`/${each.plan.name}`))!;
    const seconds = await receiver.call(id);
    const headers = seconds && receiver.plan.sendsRetryAfter ? { 'retry-after': String(seconds) } : undefined;
    return { status: seconds ? 429 : 204, headers: headers ?? {} };
  });
  const runSql = <Row = { state: string; count: number }>(text: string) =>
    new Promise<Row[]>((resolve) =>
      world.schedule(world.now, outside, async () => resolve((await network.control.query(text)).rows)),
    );

  handlerRuns.count = 0;
  const logs: string[] = [];
  const processes: Process[] = [];
  for (let index = 0; index < (plan.processes ?? 3); index += 1) {
    const owner = { name: `worker-${index}`, startedAt: world.now };
    const log = (line: unknown) =>
      void (expectedLogs.test(String(line)) || logs.push(`${owner.name}: ${String(line)}`));
    const settings = { server: network.server, database, log };
    processes.push({ owner, app: await world.runIn(owner, () => startApplication(plan, receivers, settings)) });
    // Otherwise all processes would poll at the same moment.
    await world.sleep(world.random.below(300));
  }
  if (plan.learns === false) await runSql('ALTER TABLE deliveries.webhook_paces RENAME TO away');

  const beganAt = world.now;
  for (const receiver of receivers) receiver.beganAt = beganAt;
  const { owner, app } = processes[0]!;
  for (const receiver of receivers) await world.runIn(owner, () => recordBacklog(app, receiver));
  for (const receiver of receivers) scheduleInput(processes, receiver);

  const isDone = (receiver: LimitedReceiver) => receiver.hasAccepted(plan.endsAtShare ?? 1);
  while (world.now < beganAt + plan.maxMs && !receivers.every(isDone)) await world.sleep(250);
  // The last outcomes are written meanwhile.
  await world.sleep(500);

  const statements: Record<string, number> = {};
  for (const { at, label } of network.statements) {
    if (at >= beganAt) statements[label] = (statements[label] ?? 0) + 1;
  }
  return {
    calls: Object.fromEntries(receivers.map((receiver) => [receiver.plan.name, receiver.calls])),
    recordedAtMs: Object.fromEntries(receivers.map((receiver) => [receiver.plan.name, receiver.recordedAtMs])),
    statements,
    handlerRuns: handlerRuns.count,
    deliveries: Object.fromEntries((await runSql(deliveriesSql)).map(({ state, count }) => [state, count])),
    failedAfterMs: (await runSql<{ ms: number }>(failuresSql)).map(({ ms }) => ms),
    logs,
  };
}

/** Records messages for a receiver in one transaction. */
async function record(app: INestApplicationContext, receiver: LimitedReceiver, ids: readonly number[]): Promise<void> {
  const { name, kind, subjects, variety = 1 } = receiver.plan;
  receiver.noteRecorded(ids);
  if (kind === 'api') {
    await app.get(DeliveryRecorder).emit(ids.map((id) => changed(id)));
    return;
  }
  if (kind !== 'endpoint') {
    await app
      .get(DeliveryRecorder)
      .emit(ids.map((id) => announced({ id, via: name, to: addressOf(receiver.plan, id) })));
    return;
  }
  const messages = ids.map((id) => ({
    tenant: name,
    type: id < 0 ? 'crowd' : `job${id % variety}`,
    subject: subjects ? `subject-${id % subjects}` : undefined,
    data: { id },
  }));
  await app.get(DataSource).transaction((tx) => app.get(Webhooks).publish(tx, messages));
}

function addressOf({ crowd, variety = 1 }: ReceiverPlan, id: number): string {
  if (id >= 0) return `reader${id}@domain${id % variety}.example`;
  return crowd?.shares === 'mailbox' ? 'alerts@domain0.example' : `reader${-id}@crowd.example`;
}

const crowdOf = ({ crowd }: ReceiverPlan): number[] =>
  Array.from({ length: crowd?.count ?? 0 }, (_, index) => -1 - index);

async function recordBacklog(app: INestApplicationContext, receiver: LimitedReceiver): Promise<void> {
  const { name, kind, backlog, crowd, perSecond, subjects } = receiver.plan;
  if (kind === 'endpoint') {
    const url = `http://127.0.0.1:9/${name}`;
    await app
      .get(Webhooks)
      .of(name)
      .create({ url, eventTypes, perSecond, ordered: subjects !== undefined });
  }
  if (crowd && crowd.atMs === undefined) await record(app, receiver, crowdOf(receiver.plan));
  const ids = Array.from({ length: backlog }, (_, id) => id);
  if (backlog > 0) await record(app, receiver, ids);
}

/** Schedules what is recorded after the backlog. The processes take turns. */
function scheduleInput(processes: readonly Process[], receiver: LimitedReceiver): void {
  const { name, backlog, crowd, linksAtMs = [], inputAtMs = [] } = receiver.plan;
  const schedule = (atMs: number, turn: number, work: (app: INestApplicationContext) => unknown) => {
    const { owner, app } = processes[turn % processes.length]!;
    world.schedule(receiver.beganAt + atMs, owner, () => void work(app));
  };
  for (const [index, atMs] of linksAtMs.entries()) {
    const id = backlog + index;
    schedule(atMs, index, (app) => {
      receiver.noteRecorded([id]);
      return app.get(DeliveryRecorder).emit(linkAsked({ id, via: name, to: addressOf(receiver.plan, id) }));
    });
  }
  for (const [index, atMs] of inputAtMs.entries()) {
    schedule(atMs, index, (app) => record(app, receiver, [backlog + linksAtMs.length + index]));
  }
  if (crowd?.atMs !== undefined) schedule(crowd.atMs, 0, (app) => record(app, receiver, crowdOf(receiver.plan)));
}
