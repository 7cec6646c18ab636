// Leases last an hour here, so no renewal can abort a job, and no retry can wait for the end of one.
import { once } from 'node:events';
import { deliveryEvent, type DeliveryOperations, type Handling, succeeded } from 'nest-deliveries';
import { WakeUps } from '../../../libs/queue/src';
import { Admission } from '../../../libs/queue/src/workers/attempt/admission';
import { enqueueOne } from '../../support/channels/enqueue';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { watchStatements } from '../../support/database/statements';
import { rarePolls } from '../../support/deliveries-app';
import { grantsOf } from '../../support/documented-grants';
import { record } from '../../support/fixture';
import { handlerOf, increment, useHandlers } from '../../support/handlers/handlers';
import { commandsOn } from '../../support/operators/commands-on';
import { startDashboardApp } from '../../support/operators/dashboard-app';
import { ServedPage } from '../../support/operators/served-page';
import { gate, until } from '../../support/until';

const fixture = useHandlers();
const by = { actor: 'ada' };

/** A call of a handler. It returns when the test ends it, or when its signal aborts unless it ignores that. */
interface Job {
  readonly id: string;
  readonly handling: Handling<any>;
  readonly end: () => void;
}
const jobs: Job[] = [];

async function run({ ignoresSignal }: { ignoresSignal?: boolean }, handling: Handling<any>) {
  const { delivery, signal, tx } = handling;
  await tx?.query(increment);
  const ended = gate();
  jobs.push({ id: delivery.id, handling, end: ended.open });
  await Promise.race([ended.passed, ...(ignoresSignal ? [] : [once(signal, 'abort')])]);
  signal.throwIfAborted();
}

const optionsByName = {
  plain: {},
  ordered: { orderingKey: () => 'one' },
  single: { globalConcurrency: 1 },
  transactional: { transactional: true },
  batch: { batchSize: 2, batchRetries: true },
};
const handlers = Object.entries(optionsByName).map(([name, options]) =>
  handlerOf<any>(deliveryEvent(name), { name, ...options }, run),
);
const channel = scriptedChannel({ name: 'parcels', maxAge: '1d' });
const longLease = { ...rarePolls, lease: '1h', sendTimeout: '30m' } as const;

const abortOf = ({ handling: { signal } }: Job) => until('the signal has aborted', () => signal.reason);
const leaseOf = async ({ id }: Pick<Job, 'id'>) => (await fixture.rows(`id = '${id}'`))[0].lease_expires_at;

afterEach(() => jobs.splice(0).forEach(({ end }) => end()));

describe('with wake-ups', () => {
  const role = () => `cancels_${fixture.database.name}`;
  /** Its role has only the rights that the command `grants` prints. */
  const worker = fixture.share(async () => {
    await fixture.database.query(`CREATE ROLE ${role()} LOGIN PASSWORD 'test'; GRANT ALL ON counter TO ${role()}`);
    fixture.onCleanup(() => fixture.database.query(`DROP OWNED BY ${role()}; DROP ROLE ${role()}`));
    await fixture.database.query(grantsOf('rights', 'application', role()).join(';'));
    const url = Object.assign(new URL(fixture.database.url), { username: role(), password: 'test' }).href;
    const app = await fixture.startAt(url, [...handlers, channel.type], { ...longLease, migrate: false });
    await until('it listens', () => app.module.get(WakeUps).state === 'listening');
    return app;
  });
  const web = fixture.share(async () =>
    fixture.keep(await startDashboardApp(fixture.database.url, { deliveries: { ...rarePolls, workers: 0 } })),
  );
  const command = commandsOn(fixture);

  async function startJob(type = 'plain', payload = {}): Promise<Job> {
    const count = jobs.length;
    await record(worker(), { type, payload });
    return until('the job runs', () => jobs[count]);
  }

  it.each<[string, (id: string) => Promise<unknown>]>([
    ['in the same process', (id) => worker().operations.cancel(id, by)],
    ['in another process', (id) => web().operations.cancel(id, by)],
    ['in bulk', (id) => web().operations.begin('cancel', { ids: [id] }, { ...by, startIn: 0 })],
    ['by the command', (id) => command('cancel', id)],
    ['on the dashboard', async (id) => (await ServedPage.open(`${web().url}messages/${id}`)).click('Cancel')],
    [
      'through the admin API',
      (id) =>
        fetch(`${web().url}api/deliveries/${id}/cancel`, {
          method: 'POST',
          headers: { 'content-type': 'application/json', cookie: 'operator=ada' },
          body: '{}',
        }),
    ],
  ])('a cancel %s aborts its job, and no other', async (_, cancel) => {
    const [job, other] = [await startJob(), await startJob()];
    await cancel(job.id);

    expect(await abortOf(job)).toMatchObject({ name: 'AttemptAbortedError', kind: 'claim_lost' });
    expect(other.handling.signal.aborted).toBe(false);
    other.end();
    expect(await fixture.ended()).toMatchObject([{ status: 'cancelled' }, { status: 'succeeded' }]);
    expect(fixture.errors).toEqual([]);
  });

  it('a retry runs at once when the cancelled job has ended', async () => {
    const job = await startJob();
    await web().operations.cancel(job.id, by);
    await until('the lease has ended', async () => (await leaseOf(job)) === null);
    await web().operations.retry(job.id, by);

    (await until('it runs again', () => jobs[1])).end();
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);
  });

  it('a retry waits for a job that ignores its signal, and no longer', async () => {
    const job = await startJob('plain', { ignoresSignal: true });
    await web().operations.cancel(job.id, by);
    await web().operations.retry(job.id, by);
    await until('the worker has stopped waiting', () => fixture.attempts.some((line) => line.includes(job.id)));
    expect([jobs.length, await leaseOf(job)]).toEqual([1, expect.any(Date)]);

    job.end();
    (await until('it runs again', () => jobs[1])).end();
    expect(await fixture.ended()).toMatchObject([{ status: 'succeeded', attempts: 2 }]);
  });

  it('an ordered job is aborted, but blocks its key until its lease ends', async () => {
    const job = await startJob('ordered');
    await record(worker(), { type: 'ordered', payload: {} });
    await web().operations.cancel(job.id, by);
    await abortOf(job);
    await until('its outcome is dropped', () => fixture.attempts.some((line) => line.includes(job.id)));

    await startJob();
    expect([jobs.length, await leaseOf(job)]).toEqual([2, expect.any(Date)]);
  });

  it('the next job gets the place under globalConcurrency', async () => {
    const job = await startJob('single');
    await record(worker(), { type: 'single', payload: {} });
    await web().operations.cancel(job.id, by);

    (await until('the next one runs', () => jobs[1])).end();
    expect(await fixture.ended()).toMatchObject([{ status: 'cancelled' }, { status: 'succeeded' }]);
  });

  it('a transactional job is rolled back, and frees its locks', async () => {
    const job = await startJob('transactional');
    await web().operations.cancel(job.id, by);

    await abortOf(job);
    await fixture.database.query(increment);
    expect(await fixture.counter()).toBe(1);
  });

  it('a batch is aborted only when all of its deliveries are cancelled', async () => {
    await record(worker(), { type: 'batch', payload: {} }, { type: 'batch', payload: {} });
    const batch = await until('the batch runs', () => jobs[0]);
    const [first, second] = (batch.handling as any).deliveries;
    // One statement checks both calls, so the abort of this job shows that the batch was checked.
    const job = await startJob();
    await web().operations.cancel(first.id, by);
    await web().operations.cancel(job.id, by);
    await abortOf(job);
    expect(batch.handling.signal.aborted).toBe(false);

    await web().operations.cancel(second.id, by);
    await abortOf(batch);
    await until('all leases have ended', async () => (await fixture.rows('lease_expires_at > now()')).length === 0);
  });

  it("a channel's send goes on, and keeps its lease", async () => {
    const answered = gate();
    let signal: AbortSignal | undefined;
    channel.on('wait', (_, attempt) => ((signal = attempt.signal), answered.passed.then(() => succeeded())));
    const id = await enqueueOne(worker(), channel, { script: 'wait' });
    await until('it is being sent', () => signal);
    const job = await startJob();
    await web().operations.cancel(id, by);
    await web().operations.cancel(job.id, by);
    await abortOf(job);
    expect(signal!.aborted).toBe(false);

    answered.open();
    await until('its outcome is dropped', () => fixture.attempts.some((line) => line.includes(id)));
    expect(await leaseOf({ id })).toEqual(expect.any(Date));
  });

  it('a job that is cancelled between its claim and its start is aborted', async () => {
    const admitted = gate();
    // oxlint-disable-next-line typescript/unbound-method -- called with its object below
    const { admit } = Admission.prototype;
    const admits = jest.spyOn(Admission.prototype, 'admit').mockImplementationOnce(async function (
      this: Admission,
      call,
    ) {
      const refusal = await admit.call(this, call);
      await admitted.passed;
      return refusal;
    });
    await record(worker(), { type: 'plain', payload: {} });
    const [call] = await until('it is claimed', () => admits.mock.calls[0]);
    admits.mockRestore();
    await worker().operations.cancel(call.first.delivery.id, by);
    admitted.open();

    expect(await abortOf(await until('it runs', () => jobs[0]))).toMatchObject({ kind: 'claim_lost' });
  });

  it('a cancel whose wake-up was missed aborts its job when LISTEN is back', async () => {
    const job = await startJob();
    await fixture.database.query(`UPDATE deliveries.deliveries SET claim_token = NULL`);
    await fixture.database.query(
      `SELECT pg_terminate_backend(pid) FROM pg_stat_activity
        WHERE usename = $1 AND application_name = 'nest-deliveries listen'`,
      [role()],
    );
    expect(await abortOf(job)).toMatchObject({ kind: 'claim_lost' });
  });
});

describe('without wake-ups', () => {
  const options = { ...longLease, listen: false };
  const worker = fixture.share(() => fixture.start(handlers, options));
  const web = fixture.share(() => fixture.start([], { ...options, workers: 0 }));

  async function cancelledJob(operations: DeliveryOperations): Promise<Job> {
    await record(worker(), { type: 'plain', payload: {} });
    const job = await until('the job runs', () => jobs[0]);
    await operations.cancel(job.id, by);
    return job;
  }

  it('a cancel aborts a job of the same process', async () => {
    expect(await abortOf(await cancelledJob(worker().operations))).toMatchObject({ kind: 'claim_lost' });
  });

  it('the job goes on, and keeps its lease, if PostgreSQL refuses the statements of a cancel', async () => {
    const refused: string[] = [];
    const statements = watchStatements(async (_, name) => {
      if (!['deliveries_revoked', 'deliveries_end_leases'].includes(name)) return;
      refused.push(name);
      throw new Error('Refused on purpose.');
    });
    fixture.onCleanup(statements.stop);
    const job = await cancelledJob(worker().operations);
    await until('the check has failed', () => refused.length === 1);
    expect(job.handling.signal.aborted).toBe(false);

    job.end();
    await until('the end of the lease has failed', () => refused.length === 2);
    expect(await leaseOf(job)).toEqual(expect.any(Date));
  });

  it('setOutput aborts the signal before it resolves', async () => {
    const { handling } = await cancelledJob(web().operations);
    expect(handling.signal.aborted).toBe(false);
    await worker().operations.setOutput(handling.delivery, { percent: 50 });
    expect(handling.signal.aborted).toBe(true);
  });

  it('the lease ends with a job that never learned of its cancel', async () => {
    const job = await cancelledJob(web().operations);
    job.end();
    await until('the lease has ended', async () => (await leaseOf(job)) === null);
    expect(await fixture.deliveries()).toMatchObject([{ status: 'cancelled' }]);
  });
});
