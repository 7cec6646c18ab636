import { randomUUID } from 'node:crypto';
import { Injectable } from '@nestjs/common';
import {
  deliveryEvent,
  DeliveryOperations,
  DeliveryRecorder,
  failed,
  gaveUp,
  type Handling,
  postponed,
} from 'nest-deliveries';
import { email, emailAddress, EmailHandler } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { receipt } from '../../support/channels/email-kinds';
import { useApplications } from '../../support/handlers/named-applications';
import { handlerOf } from '../../support/handlers/handlers';
import { type DeliveriesApp, rarePolls, type TestOptions } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { askForImport, callOff, failedRowsOf, followImport } from './calls';
import { ContactImports, importAsked, rowRead } from './contact-imports';

// Runs the examples of docs/handlers/long-jobs.md.

const tablesSql = `
  CREATE TABLE imports (id uuid PRIMARY KEY, lines text[] NOT NULL, status text, failed_rows integer);
  CREATE TABLE contacts (address text NOT NULL);`;
const options: TestOptions = { ...rarePolls, imports: [DeliveriesTestingModule], sendTimeout: '30s', lease: '40s' };
const by = { actor: 'ada' };
const rowHandler = { channel: 'handlers', lane: 'import-row' };

/** Starts an import of three lines, of which one is bad, while the handler of the rows is paused. */
async function startImport(app: DeliveriesApp) {
  const { operations, dataSource } = app;
  const importId = randomUUID();
  const lines = ['ada@example.com', 'not an address', 'bob@example.com'];
  await dataSource.query('INSERT INTO imports VALUES ($1, $2)', [importId, lines]);
  await operations.pause(rowHandler, by);
  const eventId = await askForImport(app.recorder, importId);
  const deliveries = app.module.get(DeliveriesTester);
  const result = async () => (await dataSource.query('SELECT status, failed_rows FROM imports'))[0];
  const letRowsRun = async () => {
    await operations.resume(rowHandler, by);
    await deliveries.drain({ until: '20s' });
  };
  return { app, operations, deliveries, eventId, result, letRowsRun };
}

describe('with the testing kit', () => {
  const stage = useApp({ database: 'shared' });
  const contactAdded = deliveryEvent<object>('contact_added');
  const followUp = handlerOf(contactAdded, { name: 'welcome', delay: '1h' }, () => undefined);
  const errors: string[] = [];
  const reaction = handlerOf(gaveUp(importAsked, 'import-done'), { name: 'too-late' }, ({ error }) => {
    errors.push(error);
  });
  const shop = stage.share(async () => {
    await stage.database.query(tablesSql);
    return stage.start([ContactImports, followUp, reaction], options);
  });

  afterEach(async () => {
    jest.restoreAllMocks();
    await shop().module.get(DeliveriesTester).reset();
    await stage.database.query('DELETE FROM imports; DELETE FROM contacts');
  });

  it('finishes an import after its last row, with the number of failures', async () => {
    const { operations, deliveries, eventId, result, letRowsRun } = await startImport(shop());
    await deliveries.drain({ until: '20s' });
    expect(await followImport(operations, eventId)).toMatchObject({ hasEnded: false, pending: 3 });
    expect(await result()).toEqual({ status: null, failed_rows: null });

    await letRowsRun();
    expect(await followImport(operations, eventId)).toMatchObject({ hasEnded: true, succeeded: 2, failed: 1 });
    expect(await result()).toEqual({ status: 'done', failed_rows: 1 });
    expect(await failedRowsOf(operations, eventId)).toMatchObject([{ lastError: 'no_address' }]);
    expect(await stage.database.query('SELECT FROM contacts')).toHaveLength(2);
  });

  it('marks an import as failed if it was never split', async () => {
    const { app, result, letRowsRun } = await startImport(shop());
    jest.spyOn(app.module.get(ContactImports), 'split').mockResolvedValue(failed('unreadable') as never);
    await letRowsRun();
    expect(await result()).toEqual({ status: 'failed', failed_rows: 0 });
  });

  it('calls off the rows, but not the work that imported rows have caused', async () => {
    const { app, operations, deliveries, eventId, result, letRowsRun } = await startImport(shop());
    // The first row is imported and records a follow-up. The others wait.
    jest
      .spyOn(app.module.get(ContactImports), 'importRow')
      .mockImplementationOnce(async () => void (await app.module.get(DeliveryRecorder).emit(contactAdded({}))))
      .mockResolvedValue(postponed('1m', { onlyThis: true }));
    await operations.resume(rowHandler, by);
    await deliveries.drain();

    await callOff(operations, eventId, 'ada');
    await until('it has ended', async () => (await operations.operationList({ active: true })).length === 0);
    await letRowsRun();

    expect(await followImport(operations, eventId)).toMatchObject({ hasEnded: true, succeeded: 1, cancelled: 2 });
    expect((await operations.list({ eventId, handler: 'welcome' })).deliveries).toMatchObject([{ status: 'pending' }]);
    expect(await result()).toMatchObject({ status: 'cancelled' });
  });

  it("reacts to the last step's maxAge as the deadline of the whole job", async () => {
    const { deliveries } = await startImport(shop());
    await deliveries.drain();
    await deliveries.clock.advance('167h');
    await deliveries.drain();
    expect(errors).toEqual([]);
    await deliveries.clock.advance('2h');
    await deliveries.drain();
    expect(errors).toEqual(['expired']);
  });
});

describe('with other settings', () => {
  const stage = useApplications();
  beforeEach(() => stage.database.query(tablesSql));

  it('fails the last step instead of storing a wrong result if clean-up has deleted steps', async () => {
    const retention = { succeeded: 0, events: 0 };
    const { app, operations, deliveries, eventId, result, letRowsRun } = await startImport(
      await stage.start('shop', [ContactImports], { ...options, retention }),
    );
    await deliveries.drain();
    await app.cleaner.runOnce();
    await deliveries.drain({ until: '20s' });
    expect(await operations.count({ eventId, handler: 'import-done', status: 'pending' })).toMatchObject({ count: 1 });

    await letRowsRun();

    expect(await result()).toMatchObject({ status: null });
    expect((await operations.list({ eventId, handler: 'import-done' })).deliveries).toMatchObject([
      { status: 'failed', lastError: 'retention_too_short' },
    ]);
  });

  it('lets a small import pass a large one', async () => {
    const { operations, recorder } = await stage.start('shop', [ContactImports], { sendTimeout: '30s', lease: '40s' });
    const rowsOf = (importId: string, count: number) =>
      Array.from({ length: count }, () => rowRead({ importId, line: `ada@${importId}` }));
    await operations.pause(rowHandler, by);
    await recorder.emit(rowsOf('large', 120));
    await recorder.emit(rowsOf('small', 3));
    await stage.database.query('ALTER TABLE contacts ADD position serial');

    await operations.resume(rowHandler, by);

    const small = await until('the small import has ended', async () => {
      const rows = await stage.database.query<{ position: number }>(
        `SELECT * FROM contacts WHERE address = 'ada@small'`,
      );
      return rows.length === 3 && rows;
    });
    expect(Math.max(...small.map(({ position }) => position))).toBeLessThan(60);
  });

  it('shows a bar and sends an email from a last step that is an email handler', async () => {
    @Injectable()
    class ImportEmails {
      constructor(private readonly operations: DeliveryOperations) {}

      @EmailHandler(importAsked, { name: 'import-email' })
      async write(_: unknown, { delivery }: Pick<Handling, 'delivery'>) {
        const { hasEnded, succeeded } = await followImport(this.operations, delivery.eventId);
        await this.operations.setOutput(delivery, { percent: hasEnded ? 100 : 0 });
        if (!hasEnded) {
          return postponed('5s', { onlyThis: true });
        }
        const message = `${succeeded} contacts were imported.`;
        return email(receipt, emailAddress('ada@example.com'), {
          customer: 'Ada',
          message,
          link: 'https://shop.example',
          items: [],
        });
      }
    }
    const { sink, withEmail } = await stage.mail();
    const imports = [...withEmail().imports, DeliveriesTestingModule];
    const app = await stage.start('shop', [ContactImports, ImportEmails], { ...options, imports });
    const { operations, deliveries, eventId, letRowsRun } = await startImport(app);
    await deliveries.drain({ until: '20s' });
    expect(await operations.waitFor(eventId, 'import-email', { timeout: 0 })).toMatchObject({
      status: 'pending',
      output: { percent: 0 },
    });
    expect(sink.arrivals).toEqual([]);

    await letRowsRun();
    expect(sink.arrivals).toMatchObject([{ text: expect.stringContaining('2 contacts were imported.') }]);
  });
});
