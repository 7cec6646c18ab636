import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { useApplications } from '../handlers/subscriptions/support';
import type { MailSink } from '../support/mail-sink';
import { spawnTs } from '../support/ts-child';
import { until } from '../support/until';
import { Exporter } from './long-jobs/exporter';
import { ExportsService } from './long-jobs/exports.service';
import { startExports } from './long-jobs/start';

const tables = /```sql\n(.*?)```/s.exec(readFileSync(join(__dirname, '../../docs/long-jobs.md'), 'utf8'))![1]!;
const [ada, grace] = [randomUUID(), randomUUID()];
const result = Array.from({ length: 550 }, (_, n) => `{"id":${n + 1},"item":"lamp"}\n`).join('');
const stage = useApplications();

describe.each(['TypeORM', 'pg'])('the export with %s', (client) => {
  let sink: MailSink;
  let tester: DeliveriesTester;
  let service: ExportsService;
  let exporter: Exporter;
  let id: string;

  const job = () => service.find(ada, id);
  const subjects = () => sink.at('ada@customer.example').map(({ subject }) => subject);

  beforeEach(async () => {
    await stage.database.query(`
      CREATE TABLE accounts (id uuid PRIMARY KEY, email text);
      INSERT INTO accounts VALUES ('${ada}', 'ada@customer.example'), ('${grace}', 'grace@customer.example');
      CREATE TABLE orders AS SELECT id, '${ada}'::uuid AS account_id, 'lamp' AS item FROM generate_series(1, 550) id;
      ${tables}`);
    ({ sink } = await stage.mail());
    const app = await startExports(client, stage.database.url, sink.url, DeliveriesTestingModule);
    stage.afterwards(() => app.close());
    [tester, service, exporter] = [app.get(DeliveriesTester), app.get(ExportsService), app.get(Exporter)];
    id = await service.start(ada);
  });

  async function stopWorkerInSecondStep(signal: NodeJS.Signals): Promise<void> {
    const child = spawnTs('test/docs/long-jobs/worker.child.ts', {
      args: [client, stage.database.url, sink.url],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
    });
    stage.afterwards(() => child.kill('SIGKILL'));
    const said: unknown[] = [];
    child.on('message', (text) => said.push(text));
    await until('the worker has started and halted', () => said.length === 2, 90_000);
    child.kill(signal);
    await once(child, 'close');
  }

  it('commits each step once through a deployment and a kill', async () => {
    expect(await job()).toMatchObject({ status: 'waiting', exported: 0, total: 550 });
    await stopWorkerInSecondStep('SIGTERM');
    expect(await job()).toMatchObject({ status: 'running', exported: 200 });
    await stopWorkerInSecondStep('SIGKILL');
    expect(await job()).toMatchObject({ status: 'running', exported: 300 });

    const step = jest.spyOn(exporter, 'step');
    await tester.clock.advance('1m');
    await tester.settled();

    // Three parts, and the step that joins them.
    expect(step).toHaveBeenCalledTimes(4);
    expect(await job()).toEqual({ status: 'done', exported: 550, total: 550, result, error: null });
    expect(await tester.recordedFor('export')).toMatchObject([{ status: 'succeeded', attempts: 3 }]);
    expect(subjects()).toEqual(['Your export is ready']);
  });

  it('commits each step once if two processes run it', async () => {
    const run = () => exporter.run({ exportId: id }, { signal: new AbortController().signal } as never);

    await Promise.all([run(), run()]);
    await tester.settled();

    expect(await job()).toMatchObject({ exported: 550, result });
    expect(subjects()).toEqual(['Your export is ready']);
  });

  it('stops at the next step when its owner cancels it', async () => {
    const step = exporter.step.bind(exporter);
    const cancelledBy =
      (account: string): Exporter['step'] =>
      async (...given) => {
        await tester.recorder.outside(() => service.cancel(account, id));
        return step(...given);
      };
    jest.spyOn(exporter, 'step').mockImplementationOnce(cancelledBy(grace)).mockImplementationOnce(cancelledBy(ada));

    await tester.settled();

    expect(await job()).toMatchObject({ status: 'cancelled', exported: 100, result: null });
    expect(await service.find(grace, id)).toBeUndefined();
    expect(subjects()).toEqual([]);
  });

  it("tells its user about a failure, and continues after an operator's retry", async () => {
    await stage.database.query('ALTER TABLE export_parts ADD CONSTRAINT bug CHECK (position < 200)');
    const [delivery] = await tester.settled();
    expect(delivery).toMatchObject({ status: 'failed', attempts: 5 });
    expect(await job()).toMatchObject({ status: 'failed', exported: 200, error: delivery!.error });

    await stage.database.query('ALTER TABLE export_parts DROP CONSTRAINT bug');
    await tester.operations.retry(delivery!.id, { actor: 'operator' });
    await tester.settled();

    expect(await job()).toMatchObject({ status: 'done', result, error: null });
    expect(subjects()).toEqual(['Your export has failed', 'Your export is ready']);
  });

  it('reports an export that expired before it ran, unless it was cancelled', async () => {
    const cancelled = await service.start(ada);
    await service.cancel(ada, cancelled);
    await tester.clock.advance('2d');

    await tester.settled();

    expect(await job()).toMatchObject({ status: 'failed', exported: 0, error: 'expired' });
    expect(await service.find(ada, cancelled)).toMatchObject({ status: 'cancelled' });
    expect(subjects()).toEqual(['Your export has failed']);
  });
});
