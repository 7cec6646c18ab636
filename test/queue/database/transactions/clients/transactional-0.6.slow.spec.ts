import { gate } from '../../../../support/until';
import { useNewestTransactional } from './newest-transactional';

useNewestTransactional('ASYNC_LOCAL_STORAGE');
const { Propagation, runInTransaction, runOnTransactionCommit } = require('typeorm-transactional');
const { Note, useShops } = require('../ordinary-code/shop') as typeof import('../ordinary-code/shop');
const { outcomeOf, undo, Undone } = require('../support') as typeof import('../support');

const fixture = useShops();
const shop = fixture.share(() => fixture.start('typeorm-transactional', { run: [] }));
const insert = (text: string) => shop().dataSource.getRepository(Note).insert({ text });
const method = (text: string, propagation = Propagation.REQUIRED) =>
  runInTransaction(
    async () => {
      await insert(text);
      await shop().recorder.emit({ type: 'noted', payload: { name: `${text} event` } });
    },
    { propagation },
  );

it.each<[string, (work: () => Promise<unknown>) => Promise<unknown>]>([
  ['recorder.transaction', (work) => shop().recorder.transaction(work)],
  [
    'a savepoint in dataSource.transaction',
    (work) => shop().dataSource.transaction(() => shop().recorder.transaction(work)),
  ],
])('a transactional method commits or rolls back with %s', async (_, open) => {
  await open(() => method('kept'));
  await expect(open(() => method('undone').then(undo))).rejects.toThrow(Undone);

  expect(await fixture.names()).toEqual(['kept', 'kept event']);
});

it('keeps methods apart that run side by side', async () => {
  const { recorder } = shop();
  const methods = () => [
    method('undone'),
    method('new', Propagation.REQUIRES_NEW),
    recorder.outside(() => method('outside')),
  ];

  await outcomeOf(recorder.transaction(() => Promise.all(methods()).then(undo)));

  expect(await fixture.names()).toEqual(['new', 'new event', 'outside', 'outside event']);
});

it('drops the event of a nested method that comes during the rollback', async () => {
  const { dataSource, recorder } = shop();
  let nested!: Promise<unknown>;

  const request = runInTransaction(() => {
    nested = runInTransaction(async () => {
      await dataSource.query('SELECT 1');
      await recorder.emit({ type: 'noted', payload: { name: 'undone' } });
    });
    return undo();
  });

  await expect(request).rejects.toThrow(Undone);
  await nested;
  expect(await fixture.names()).toEqual([]);
});

it('stores the event of a commit hook of REQUIRES_NEW while the outer transaction rolls back', async () => {
  const { dataSource, recorder } = shop();
  const [rollingBack, emitted] = [gate(), gate()];
  const audit = () => recorder.emit({ type: 'noted', payload: { name: 'audit' } });
  const hook = () => void rollingBack.passed.then(audit).then(emitted.open);
  fixture.onCleanup(() => void dataSource.subscribers.pop());

  const request = runInTransaction(async () => {
    await runInTransaction(async () => runOnTransactionCommit(hook), { propagation: Propagation.REQUIRES_NEW });
    dataSource.subscribers.push({ beforeTransactionRollback: () => (rollingBack.open(), emitted.passed) });
    await undo();
  });

  await expect(request).rejects.toThrow(Undone);
  expect(await fixture.names()).toEqual(['audit']);
});

it('lets a method with NOT_SUPPORTED emit, although a transaction awaits it', async () => {
  await outcomeOf(runInTransaction(() => method('left', Propagation.NOT_SUPPORTED).then(undo)));

  expect(await fixture.names()).toEqual(['left', 'left event']);
});

it('finishes a save that the commit has overtaken', async () => {
  const { dataSource, recorder } = shop();
  const committed = gate();
  dataSource.subscribers.push({ beforeInsert: () => committed.passed });
  fixture.onCleanup(() => void dataSource.subscribers.pop());

  const saves = await recorder.transaction(async () => [dataSource.getRepository(Note).save({ text: 'late' })]);
  committed.open();

  await Promise.all(saves);
  expect(await fixture.names()).toEqual(['late']);
});
