import { DeliveryRecorder } from 'nest-deliveries';
import { Webhooks } from 'nest-deliveries/webhooks';
import { DataSource } from 'typeorm';
import { world } from '../driver/world';
import type { Job, Lane } from '../judge/ledger';
import type { Burst, LanePlan, Plan } from '../plan';
import { Random } from '../../../support/random';
import { eventOf, type Payload } from './application';
import type { RunningProcess, Script, Stage } from './stage';
import { subjectsOf } from './subjects';

/** Creates the lane's webhook endpoint, if it is one. */
export async function createEndpoint(stage: Stage, { name, customer, perSecond, keys }: LanePlan): Promise<void> {
  const [process] = stage.recorders;
  if (customer && process) {
    const endpoint = { url: `http://127.0.0.1:9/${name}`, eventTypes: [name], perSecond, ordered: Boolean(keys) };
    await world.runIn(process, () => process.app.get(Webhooks).of(customer).create(endpoint));
  }
}

/** Schedules all jobs of a lane. They don't depend on the engine, so two releases get the same ones. */
export function scheduleTraffic(stage: Stage, lane: Lane, onError: (error: unknown) => void): void {
  const random = new Random(`${world.seed} traffic ${lane.name}`);
  const { bursts = [], jobsPerSecond = 0, batchSize = 1 } = lane.plan;
  const all = [...bursts];
  const nextGapMs = (): number => random.exponential((1_000 * batchSize) / jobsPerSecond);
  for (let atMs = nextGapMs(); atMs < stage.plan.durationMs; atMs += nextGapMs()) {
    all.push({ atMs, count: batchSize });
  }
  for (const burst of all) {
    world
      .sleep(burst.atMs)
      .then(() => record(stage, lane, burst, random))
      .catch(onError);
  }
}

async function record(stage: Stage, lane: Lane, burst: Burst, random: Random): Promise<void> {
  const jobs = Array.from({ length: burst.count }, () => {
    const job = createJob(stage.ledger.jobs.length, lane, burst, random);
    stage.ledger.jobs.push(job);
    stage.scripts.set(job, createScript(lane.plan, burst, random));
    return job;
  });
  const process: RunningProcess | undefined = random.pick(stage.recorders);
  if (!process) {
    return;
  }
  const payloads = jobs.map(({ id, key, dedupeKey, tenant, priority }) => ({ id, key, dedupeKey, tenant, priority }));
  let areDuplicates: readonly boolean[];
  try {
    areDuplicates = await world.runIn(process, () => write(process, stage.plan, lane.plan, payloads));
  } catch (error) {
    // A process that shuts down refuses to record.
    if (process.isUp) {
      throw error;
    }
    return;
  }
  for (const [index, job] of jobs.entries()) {
    stage.ledger.committed(job, areDuplicates[index]!);
  }
}

/** Records jobs, and returns for each whether it is a duplicate. */
async function write(
  { app }: RunningProcess,
  { hasSubjects }: Plan,
  lane: LanePlan,
  payloads: readonly Payload[],
): Promise<boolean[]> {
  const { customer: tenant, name: type } = lane;
  if (tenant) {
    const messages = payloads.map(({ id, key }) => ({ tenant, type, subject: key, data: { id } }));
    await app.get(DataSource).transaction((tx) => app.get(Webhooks).publish(tx, messages));
    return payloads.map(() => false);
  }
  const recorder = app.get(DeliveryRecorder);
  const events = payloads.map((payload) => eventOf(lane)(payload, hasSubjects ? { subject: subjectsOf(payload) } : {}));
  const emitAndWait = async () => {
    const results = await recorder.emit(events);
    await world.sleep(3);
    return results;
  };
  const recorded = await (lane.recordsInTransaction ? recorder.transaction(emitAndWait) : recorder.emit(events));
  return recorded.map(({ deliveries }) => deliveries[0]?.state === 'duplicate');
}

function createJob(id: number, lane: Lane, burst: Burst, random: Random): Job {
  const { keys, dedupeKeys, tenants, priorities, withoutKey } = lane.plan;
  const ownNumbers = { rising: id, scattered: (id * 7_919) % 10_000 };
  const choose = (count: number | keyof typeof ownNumbers): number =>
    typeof count === 'number' ? random.below(count) : ownNumbers[count];
  const key = keys && !random.chance(withoutKey) ? choose(keys) : undefined;
  // All jobs of a key belong to one tenant.
  const randomTenant =
    tenants && (key === undefined ? choose(tenants) : key % (tenants === 'rising' ? Infinity : tenants));
  const tenant = burst.tenant ?? randomTenant;
  const nameOf = (prefix: string, number: number): string => `${prefix}-${String(number).padStart(4, '0')}`;
  return {
    id,
    lane,
    key: key === undefined ? undefined : nameOf('key', key),
    dedupeKey: dedupeKeys === undefined ? undefined : nameOf('id', choose(dedupeKeys)),
    tenant: tenant === undefined ? undefined : nameOf('tenant', tenant),
    priority: priorities && random.pick(priorities),
    account: burst.account,
    recordedAt: world.now,
    committedAt: Infinity,
    dueAt: Infinity,
    state: 'recording',
    attempts: 0,
    crashes: 0,
  };
}

function createScript(lane: LanePlan, burst: Burst, random: Random): Script {
  const chances = [
    ['postpone', lane.postpones],
    ['hold', burst.holds ? 1 : lane.holds],
    ['throw', lane.throws],
  ] as const;
  const kills = Array.from({ length: burst.kills ?? 0 }, () => 'kill' as const);
  const failures = Array.from({ length: burst.failures ?? 0 }, () => 'throw' as const);
  return {
    takesMs: burst.takesMs ?? lane.takesMs * (lane.varies ? 0.5 + random.next() : 1),
    mishaps: [
      ...kills,
      ...failures,
      ...chances.filter(([, probability]) => random.chance(probability)).map(([mishap]) => mishap),
    ],
  };
}
