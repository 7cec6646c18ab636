import type { Network } from '../driver/network';
import { epochMs, outside, type Owner, world } from '../driver/world';
import { type OutageApplication, startApplication } from './application';
import { backdateReceiversSql, backdateRetriesSql } from './backdate.sql';
import type { OutagePlan, OutageReport } from './plan';
import { Receiver } from './receiver';

const expectedLogs =
  /enableShutdownHooks|data source with the default name|keeps failing|is unavailable|asks to slow down/;
const anyPendingSql = `SELECT FROM deliveries.deliveries WHERE status = 'pending' LIMIT 1`;
const lostSql = `SELECT payload::text::integer AS id FROM deliveries.deliveries WHERE status = 'failed' ORDER BY 1`;
const postponeSql = `UPDATE deliveries.deliveries SET due_at = due_at + interval '1 hour' WHERE status = 'pending'`;
/** How many messages the workers can surely fail within a second. */
const maxFailuresPerSecond = 1_000;

/** Plays a plan in the current world. */
export async function play(plan: OutagePlan, network: Network, database: string): Promise<OutageReport> {
  const { host, port, user: username } = network.server.address;
  const logs: string[] = [];
  const log = (line: unknown) => void (expectedLogs.test(String(line)) || logs.push(String(line)));
  /** The processes that are up, oldest first. */
  const processes: (OutageApplication & { readonly owner: Owner })[] = [];
  let startedCount = 0;
  const receiver = new Receiver(plan, (count) => {
    if (count === plan.crashesAtAccepted) world.schedule(world.now, outside, () => void crashAll());
  });

  async function start(hasBug = false): Promise<void> {
    const owner = { name: `worker-${startedCount++}`, startedAt: world.now };
    const call = (id: number) => receiver.call(id, hasBug);
    const application = await world.runIn(owner, () =>
      startApplication(plan, call, { host, port, username, database }, log),
    );
    processes.push({ owner, ...application });
    // Otherwise all processes would poll at the same moment.
    await world.sleep(world.random.below(300));
  }

  async function replaceOldest(): Promise<void> {
    await start();
    const { owner, app } = processes.shift()!;
    await world.runIn(owner, () => app.close());
    network.kill(owner);
  }

  async function crashAll(): Promise<void> {
    const crashed = processes.splice(0);
    for (const { owner } of crashed) network.kill(owner);
    await world.sleep(1_000);
    while (processes.length < crashed.length) await start();
  }

  async function record(ids: readonly number[], turn: number): Promise<void> {
    while (processes.length === 0) await world.sleep(100);
    const process = processes[turn % processes.length]!;
    await world.runIn(process.owner, () => process.record(ids));
  }

  const runSql = (text: string, values?: unknown[]) =>
    new Promise<{ id: number }[]>((resolve) =>
      world.schedule(world.now, outside, async () => resolve((await network.control.query(text, values)).rows)),
    );

  /** Lets the skipped messages fail once, and then gives them their history. */
  async function skip(recordedAtMs: readonly number[]): Promise<void> {
    const beganAt = new Date(epochMs + receiver.beganAt);
    const ids = [...recordedAtMs.keys()];
    while (ids.length > 0) {
      await record(ids.splice(0, maxFailuresPerSecond), 0);
      // No retry is due within a second.
      await world.sleep(900);
      if (ids.length > 0) await runSql(postponeSql);
    }
    await runSql('DELETE FROM deliveries.delivery_attempts');
    await runSql(backdateRetriesSql, [beganAt, JSON.stringify(receiver.backdate(recordedAtMs))]);
    // By now, the processes have reported the failures.
    await world.sleep(2_000);
    await runSql(backdateReceiversSql, [beganAt]);
  }

  while (processes.length < (plan.processes ?? 2)) await start(plan.deploysAtMs !== undefined);
  const { skipsUntilMs = 0 } = plan;
  receiver.beganAt = world.now - skipsUntilMs;
  const skipped = plan.bursts.flatMap(({ atMs, count }) =>
    atMs < skipsUntilMs ? Array<number>(count).fill(atMs) : [],
  );
  let nextId = skipped.length;
  for (const [turn, { atMs, count }] of plan.bursts.filter((burst) => burst.atMs >= skipsUntilMs).entries()) {
    const ids = Array.from({ length: count }, () => nextId++);
    world.schedule(receiver.beganAt + atMs, outside, () => void record(ids, turn));
  }
  for (const atMs of plan.deploysAtMs ?? []) {
    world.schedule(receiver.beganAt + atMs, outside, () => void replaceOldest());
  }
  if (skipped.length > 0) await skip(skipped);

  const { minMs = Math.max(...plan.bursts.map(({ atMs }) => atMs)) } = plan;
  await world.sleep(Math.max(0, receiver.beganAt + minMs - world.now));
  do await world.sleep(5_000);
  while (world.now < receiver.beganAt + plan.maxMs && (await runSql(anyPendingSql)).length > 0);
  const lost = (await runSql(lostSql)).map(({ id }) => id);
  const statementsAtMs = network.statements.map(({ at }) => at - receiver.beganAt);
  return { calls: receiver.calls, lost, statementsAtMs, logs };
}
