// A handler that stops because its signal has aborted has not done its work. One that is only slow has.
import { once } from 'node:events';
import { setTimeout as delay } from 'node:timers/promises';
import { MailerModule } from '@nestjs-modules/mailer';
import { failed, type Handling, skipped, succeeded } from 'nest-deliveries';
import { EmailHandler, EmailModule } from 'nest-deliveries/email';
import { fromEvent, NEVER, takeUntil } from 'rxjs';
import { fetch as undiciFetch } from 'undici';
import { record } from '../support/fixture';
import { handlerOf, orderPaid, orders, useHandlers } from '../support/handlers/handlers';
import { clockOf, noWorkers, sendAll } from '../support/handlers/jobs';
import { startTestReceiver } from '../support/receiver';
import { until } from '../support/until';
import { controlSendTimeout } from '../support/waits';
import { batchHandler, views } from './batches/support';

const fixture = useHandlers();
const crm = fixture.share(async () => fixture.keep(await startTestReceiver()));
const options = { sendTimeout: '30s', retry: ['1h', '1h', '1h'] } as const;

/** A handler's work. `step` is one of its steps, during which the attempt times out. */
type Work = (signal: AbortSignal, step: () => Promise<void>) => unknown;

const states = async () =>
  (await fixture.rows()).map(({ status, last_error }) => `${status} ${last_error ?? ''}`.trim());

describe('at the timeout', () => {
  const withHandler = fixture.shareHandler((run: (handling: Handling) => unknown) =>
    fixture.start([handlerOf(orderPaid, { name: 'export', ...options }, (_, handling) => run(handling))], noWorkers),
  );

  async function runWithTimeout(work: Work): Promise<string[]> {
    await record(withHandler(), ...orders(1));
    return retryWithTimeout(work);
  }

  /** Makes the waiting delivery due, and runs it. */
  async function retryWithTimeout(work: Work): Promise<string[]> {
    await clockOf(withHandler()).advance('2h');
    const timeOut = controlSendTimeout();
    await sendAll(withHandler(({ signal }) => work(signal, timeOut)));
    return states();
  }

  it.each<[string, Work]>([
    [
      'returns when it reads signal.aborted',
      async (signal, step) => {
        for (let row = 0; row < 100; row += 1) {
          if (signal.aborted) return { rows: row };
          await step();
        }
        return { rows: 100 };
      },
    ],
    [
      'catches the error of throwIfAborted',
      (signal, step) =>
        step()
          .then(() => signal.throwIfAborted())
          .catch(() => undefined),
    ],
  ])('a handler that %s runs again', async (_, work) => {
    expect(await runWithTimeout(work)).toEqual(['pending timeout']);
    expect(fixture.warnings).toEqual([expect.stringMatching(/^Handler "export" timed out.*raise sendTimeout/)]);
  });

  it.each<[string, Work]>([
    [
      'stops in an abort listener',
      async (signal, step) => {
        let isStopped = false;
        const abort = () => (isStopped = true);
        signal.addEventListener('abort', abort, { once: true });
        await step();
        return isStopped ? 'stopped' : 'done';
      },
    ],
    ['races its work against the abort', (signal, step) => Promise.race([once(signal, 'abort'), step()])],
    [
      'completes its observable',
      (signal, step) => {
        void step();
        return NEVER.pipe(takeUntil(fromEvent(signal, 'abort')));
      },
    ],
    [
      'has passed the signal to a library that keeps its listener',
      (signal, step) => (signal.addEventListener('abort', () => undefined), step()),
    ],
    ['has passed the signal to undici', (signal, step) => undiciFetch(crm().url, { signal }).then(step)],
  ])('a handler that %s runs once more, and fails with advice if that recurs', async (_, work) => {
    expect(await runWithTimeout(work)).toEqual(['pending returned_after_timeout']);
    expect(fixture.warnings).toEqual([expect.stringMatching(/^Handler "export" returned after.*raise sendTimeout/)]);

    expect(await retryWithTimeout(work)).toEqual(['failed returned_after_timeout']);
    expect(fixture.errors).toEqual([expect.stringMatching(/^Handler "export" failed.*succeeded\(\).*throwIfAborted/)]);
  });

  it('counts neither other errors nor the attempts before a retry by an operator as a recurrence', async () => {
    const listens: Work = (signal, step) => Promise.race([once(signal, 'abort'), step()]);
    await runWithTimeout((signal, step) => step().then(() => signal.throwIfAborted()));
    expect(await retryWithTimeout(listens)).toEqual(['pending returned_after_timeout']);
    expect(await retryWithTimeout(listens)).toEqual(['failed returned_after_timeout']);

    await withHandler().operations.retry((await fixture.rows())[0].id, { actor: 'ada' });
    expect(await retryWithTimeout(listens)).toEqual(['pending returned_after_timeout']);
  });

  it.each<[string, Work]>([
    ['only takes the signal', (_, step) => step()],
    ['has passed the signal to fetch', (signal, step) => fetch(crm().url, { method: 'POST', signal }).then(step)],
    ['has passed the signal to a timer', (signal, step) => delay(1, undefined, { signal }).then(step)],
    ['has read signal.aborted only before', (signal, step) => signal.aborted || step()],
    [
      'returns succeeded() although it has read the abort',
      (signal, step) => step().then(() => signal.aborted && succeeded()),
    ],
  ])('a handler that %s, and finishes, succeeds', async (_, work) => {
    expect(await runWithTimeout(work)).toEqual(['succeeded']);
    expect(fixture.warnings).toEqual([]);
  });

  it('an outcome that a handler returns after the abort counts', async () => {
    const work: Work = (signal, step) => step().then(() => signal.aborted && failed('too_large'));
    expect(await runWithTimeout(work)).toEqual(['failed too_large']);
  });
});

it('at a shutdown, what has returned early runs again, whatever its kind and its maxAttempts', async () => {
  const runs = { begun: 0 };
  async function stop(_: unknown, { signal }: Handling): Promise<null> {
    runs.begun += 1;
    await once(signal, 'abort');
    return null;
  }
  /** Stops through a combined signal, which neither reads nor listens to the handler's own. */
  async function stopCombined(_: unknown, { signal }: Handling): Promise<void> {
    const combined = AbortSignal.any([signal, new AbortController().signal]);
    runs.begun += 1;
    await once(combined, 'abort');
  }
  class Mail {
    @EmailHandler(orderPaid, { name: 'mail' })
    write(payload: unknown, handling: Handling) {
      return stop(payload, handling);
    }
  }
  const batch = batchHandler({ batchSize: 10, batchRetries: true }, (payloads, handling) =>
    stop(payloads, handling).then(() => [succeeded(), skipped('bot'), undefined]),
  );
  const app = await fixture.start(
    [
      handlerOf(orderPaid, { name: 'export', maxAttempts: 1 }, stop),
      handlerOf(orderPaid, { name: 'import' }, stopCombined),
      Mail,
      batch.provider,
    ],
    {
      shutdownGrace: 1,
      imports: [MailerModule.forRoot({ transport: { jsonTransport: true } }), EmailModule.forRoot()],
    },
  );
  await record(app, ...orders(1), ...views(3));
  await until('all have begun', () => runs.begun === 4);

  await app.close();

  const pending = await fixture.rows(`status = 'pending'`);
  expect(pending.map(({ lane, payload }) => `${lane} ${payload.n ?? ''}`.trim()).toSorted()).toEqual([
    'analytics 2',
    'export',
    'import',
    'mail',
  ]);
});
