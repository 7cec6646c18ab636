// Programs of 2.0.0 whose calls follow a rolled-back transaction, and must not be dropped with it.
import { setTimeout as sleep } from 'node:timers/promises';
import { TypeOrmModule } from '@nestjs/typeorm';
import { DataSource, type EntityManager } from 'typeorm';
import type { Hosted } from '../../support/releases/host.child';
import { gate } from '../../support/until';
import { letter, openApp } from './small-app';
import { column, endOf, hostPrograms, stage } from './stage';

type Kind = 'dataSource' | 'recorder';
type Transaction = (work: (tx: EntityManager) => Promise<unknown>) => Promise<unknown>;

const decline = (): Promise<never> => Promise.reject(new Error('The card was declined.'));

async function openShop() {
  await stage.client.query('DELETE FROM deliveries.events');
  const shop = await openApp({ imports: [TypeOrmModule.forRoot({ type: 'postgres', url: stage.connection })] });
  const dataSource = shop.app.get(DataSource);
  const transactions: Record<Kind, Transaction> = {
    dataSource: (work) => dataSource.transaction(work),
    recorder: (work) => shop.recorder.transaction(work),
  };
  return {
    ...shop,
    transactions,
    emit: (name: string) => shop.recorder.emit({ type: 'noted', payload: name }),
    events: () => column(`SELECT payload FROM deliveries.events WHERE type = 'noted' ORDER BY 1`),
  };
}

const catchAround = (kind: Kind) => ({
  kept: { subjects: ['Payment failed'], events: ['payment failed'] },
  async run() {
    const shop = await openShop();
    try {
      await shop.transactions[kind](() => shop.queue.sendMail({ ...letter, subject: 'Receipt' }).then(decline));
    } catch {
      await Promise.all([shop.queue.sendMail({ ...letter, subject: 'Payment failed' }), shop.emit('payment failed')]);
    }
    await shop.tester.drain();
    return { subjects: shop.mails.map(({ subject }) => subject), events: await shop.events() };
  },
});

const retryLoop = (kind: Kind) => ({
  kept: { events: ['attempt 3', 'retry 1', 'retry 2'] },
  async run() {
    const shop = await openShop();
    const pay = async (attempt: number): Promise<void> => {
      try {
        await shop.transactions[kind](() => shop.emit(`attempt ${attempt}`).then(attempt < 3 ? decline : undefined));
      } catch {
        await shop.emit(`retry ${attempt}`);
        await pay(attempt + 1);
      }
    };
    await pay(1);
    return { events: await shop.events() };
  },
});

/** A queue whose only worker starts with its first job, and so has that job's async context for ever. */
function createSharedQueue(startWorker: (runNext: () => Promise<void>) => () => void) {
  const jobs: (() => Promise<unknown>)[] = [];
  let stopWorker: (() => void) | undefined;
  return {
    stop: () => stopWorker?.(),
    add(job: () => Promise<unknown>): Promise<unknown> {
      stopWorker ??= startWorker(async () => void (await jobs.shift()?.()));
      return new Promise((resolve) => jobs.push(() => endOf(job()).then(resolve)));
    },
  };
}

const sharedQueue = (startWorker: Parameters<typeof createSharedQueue>[0]) => ({
  kept: { outcomes: ['resolved', 'resolved', 'resolved'], events: ['bob', 'cy'], emails: 1 },
  async run() {
    const shop = await openShop();
    const jobs = createSharedQueue(startWorker);
    await endOf(shop.transactions.dataSource(() => jobs.add(() => shop.emit('ada')).then(decline)));
    const outcomes = await Promise.all([
      jobs.add(() => shop.emit('bob')),
      jobs.add(() => shop.recorder.transaction(() => shop.emit('cy'))),
      jobs.add(() => shop.queue.sendMail(letter)),
    ]);
    jobs.stop();
    await shop.tester.drain();
    return { outcomes, events: await shop.events(), emails: shop.mails.length };
  },
});

export const programs = {
  'a catch around dataSource.transaction that reports a failed payment': catchAround('dataSource'),
  'such a catch around recorder.transaction': catchAround('recorder'),
  'a loop that retries dataSource.transaction': retryLoop('dataSource'),
  'a loop that retries recorder.transaction': retryLoop('recorder'),

  'a shared queue that a rolled-back transaction has started': sharedQueue((runNext) => {
    const worker = { isRunning: true };
    void (async () => {
      while (worker.isRunning) await sleep(1).then(runNext);
    })();
    return () => (worker.isRunning = false);
  }),

  'a shared timer that a rolled-back transaction has started': sharedQueue((runNext) => {
    const timer = setInterval(() => void runNext(), 1);
    return () => clearInterval(timer);
  }),

  'a subscriber of TypeORM that reports each rollback': {
    kept: { events: ['rolled back'] },
    async run() {
      const shop = await openShop();
      const reported = gate();
      const afterTransactionRollback = () => shop.emit('rolled back').then(reported.open);
      shop.app.get(DataSource).subscribers.push({ afterTransactionRollback });
      await endOf(shop.transactions.dataSource(decline));
      await reported.passed;
      return { events: await shop.events() };
    },
  },
};

export const start = ([, url]: string[]): Promise<Hosted> => hostPrograms(url!, programs);
