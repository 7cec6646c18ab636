import { AsyncLocalStorage } from 'node:async_hooks';
import { ClsService } from 'nestjs-cls';
import { concatMap, Subject } from 'rxjs';
import { type ApplicationName, applications } from '../../../support/clients/applications';
import { handlerOf, orderPaid } from '../../../support/handlers/handlers';
import { record } from '../../../support/fixture';
import { gate, until } from '../../../support/until';
import { note, outcomeOf, paid, undo, Undone, useNotes } from './support';
import { watchWarningTimers } from '../../support/warning-timers';
import { isLongRun } from '../../../support/long-run';

const fixture = useNotes();
const separate = { nestedTransactions: 'separate' } as const;

describe.each(Object.keys(applications) as ApplicationName[])('with %s', (name) => {
  it('outside leaves the transaction, also after a rollback, while its caller stays in it', async () => {
    const { recorder, credits } = await fixture.application(name);
    const waysToBegin = [(work: any) => recorder.transaction(work), (work: any) => credits.inside(work)];
    for (const around of waysToBegin) {
      const over = gate();
      const later: Promise<unknown>[] = [];
      const order = around(async () => {
        await recorder.outside(() => credits.grant());
        later.push(recorder.outside(() => over.passed.then(() => credits.inside(() => credits.grant()))));
        recorder.outside(() => void later.push(over.passed.then(() => recorder.emit(paid))));
        later.push(over.passed.then(() => recorder.outside(() => credits.grant())));
        await credits.grant();
        await recorder.emit(paid);
        await undo();
      });
      await expect(order).rejects.toThrow(Undone);
      over.open();
      await Promise.all(later);
    }
    // Of the four grants in each transaction, only the one that didn't leave it is rolled back.
    const grantsOutside = 3;
    expect(await fixture.counter()).toBe(waysToBegin.length * grantsOutside);
    expect(await fixture.stored()).toEqual(['event', 'event']);
    expect(fixture.warned(/recorder\.outside/)).toEqual([]);
  });

  // CI tries the other mode on one client, with each package.
  if (!isLongRun && !/typeorm/i.test(name)) return;

  it("with 'separate', the services of a handler commit by themselves, but its events don't", async () => {
    const over = gate();
    let later!: Promise<unknown>;
    const handler = handlerOf(orderPaid, { name: 'a', transactional: true, maxAttempts: 1 }, async () => {
      await app.credits.inside(() => app.credits.grant());
      await app.recorder.emit({ type: 'undone' });
      later = over.passed.then(() => app.credits.grant());
      await undo();
    });
    const app = await fixture.application(name, [handler], separate);
    await record(app, paid);
    await fixture.ended();
    over.open();
    await later;
    expect(await fixture.counter()).toBe(2);
    expect(await fixture.stored()).toEqual(['event']);
  });
});

it('outside keeps the rest of the context, and passes results and errors on', async () => {
  const { recorder, module } = await fixture.application('TypeORM and @nestjs-cls/transactional');
  const [cls, trace] = [module.get(ClsService), new AsyncLocalStorage<string>()];
  await recorder.transaction(async () => {
    cls.set('tenant', 'acme');
    expect(trace.run('t', () => recorder.outside(() => [cls.get('tenant'), trace.getStore()]))).toEqual(['acme', 't']);
    await expect(recorder.outside(undo)).rejects.toThrow(Undone);
  });
  expect(() => recorder.outside(Promise.resolve() as never)).toThrow(/needs a function/);
});

it("with 'separate', tx is a pg client beside Prisma's TransactionHost", async () => {
  const { recorder } = await fixture.application('Prisma and @nestjs-cls/transactional', [], separate);
  const query = (text: string) => recorder.transaction((tx) => tx.query(text));
  expect(await query('SELECT count(*), pg_advisory_xact_lock(1)')).toMatchObject({ rows: [{ count: '1' }] });
  expect(await query(`WITH one AS (SELECT) ${note('a')}`)).toMatchObject({ rowCount: 1 });
  await expect(query(note('a'))).rejects.toMatchObject({ code: '23505' });
});

it.each(['separate', 'outside', 'join'])('a queue that a failing request has started, with %s', async (mode) => {
  const { recorder } = await fixture.application('TypeORM', [], mode === 'separate' ? separate : {});
  const [queue, added, results] = [new Subject<string>(), gate(), [] as unknown[]];
  const save = (text: string) => recorder.transaction((tx) => tx.query(note(text)));
  const work = (text: string) => outcomeOf(mode === 'outside' ? recorder.outside(() => save(text)) : save(text));
  queue.pipe(concatMap(work)).subscribe((result) => results.push(String(result)));
  void added.passed.then(() => queue.next('b'));
  const failingRequest = recorder.transaction(() => {
    queue.next('a');
    added.open();
    return undo();
  });
  await outcomeOf(failingRequest);
  await until('the queue is empty', () => results.length === 2);
  expect(results).toEqual(Array(2).fill(expect.stringContaining(mode === 'join' ? 'recorder.outside' : 'resolved')));
  expect(await fixture.stored()).toEqual(mode === 'join' ? [] : ['a', 'b']);
  expect(fixture.warned(/recorder\.outside/)).toHaveLength(mode === 'join' ? 1 : 0);
});

describe('a warning', () => {
  it('names a joined call that is not awaited, once, although it commits', async () => {
    const { recorder } = await fixture.application('TypeORM');
    const audit = (text: string) => recorder.transaction((tx) => tx.query(note(text)));
    await recorder.transaction(() => Promise.all([audit('a'), audit('b')]));
    expect(fixture.warned(/recorder\.outside/)).toEqual([]);
    for (const text of ['c', 'd']) await recorder.transaction(async () => void audit(text));
    expect(fixture.warned(/recorder\.outside/)).toEqual([
      expect.stringMatching(/leaving\.slow\.spec\.ts:\d+.*did not await/),
    ]);
    expect(await fixture.stored()).toHaveLength(4);
  });

  it('comes when a call has waited 10 s for its turn or for a connection, and the call goes on', async () => {
    const recorder = await fixture.client('knex');
    const timers = fixture.keep(watchWarningTimers(10_000));
    const [begun, slow] = [gate(), gate()];
    const empty = () => recorder.transaction(async () => undefined);
    const held = () =>
      recorder.transaction(() => {
        begun.open();
        return slow.passed;
      });
    const all = Promise.all([recorder.transaction(() => Promise.all([held(), empty()])), empty()]);
    await begun.passed;
    timers.fire();
    await until('both have warned', () => fixture.warned(/waited 10 s/).length === 2).finally(slow.open);
    await all;
    expect(fixture.warned(/leaving\.slow\.spec\.ts:\d+.*its turn.*recorder\.outside/)).toHaveLength(1);
    expect(fixture.warned(/pool may be deadlocked/)).toHaveLength(1);
  });
});
