import type { CanActivate, ExecutionContext } from '@nestjs/common';
import { DeliveryCleaner, type Operation } from 'nest-deliveries';
import { WebhookConfig, WebhookDestination, type WebhookOutbox } from 'nest-deliveries/webhooks';
import { type CommandResult, runCommand } from '../../support/operators/commands';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { startTestReceiver, type TestReceiver } from '../../support/receiver';
import { newKeyring, newSigningKey, startWebhooksApp, type WebhooksApp } from '../../support/webhooks/webhooks-app';

/** A way for operators to access a namespace's deliveries. */
interface Door {
  /** @returns Whether it was retried; false if rejected */
  retry(id: string): Promise<boolean>;
  cancel(id: string): Promise<boolean>;
  /** @returns Number of changed deliveries */
  retryAll(status?: string): Promise<number>;
  cleanUp(): Promise<void>;
}

const letIn: CanActivate = {
  canActivate(context: ExecutionContext): boolean {
    context.switchToHttp().getRequest<{ user: object }>().user = { name: 'ada' };
    return true;
  },
};

// With this retention, clean-up deletes all other ended deliveries at once.
const options = {
  run: [],
  admin: { guards: [letIn], isOperator: () => true, dashboard: false },
  retention: { succeeded: 0, failed: 0, cancelled: 0 },
  cleanUpInterval: false,
} as const;

const channel = 'webhooks.school';
let receiver: TestReceiver;
let opener: WebhooksApp;
let stranger: WebhooksApp;
let outbox: WebhookOutbox;

const { database, keep } = useApp({ tearDown: () => Promise.all([opener.close(), stranger.close()]) });

beforeEach(async () => {
  receiver = keep(await startTestReceiver());
  const keyring = newKeyring();
  [opener, stranger] = await Promise.all([
    startWebhooksApp(database.url, { keyring }, options),
    startWebhooksApp(database.url, { keyring }, options),
  ]);
  const destination = WebhookDestination.loopbackTest(receiver.url);
  const config = new WebhookConfig({ namespace: 'school', destination, quota: 10 });
  outbox = await opener.outboxes.open(config, newSigningKey(), { workers: 0 });
});

const uuidOf = (id: string): string => id.slice(4).replace(/^(.{8})(.{4})(.{4})(.{4})/, '$1-$2-$3-$4-');

async function overHttp(app: WebhooksApp): Promise<Door> {
  await app.module.listen(0, '127.0.0.1');
  const base = `${(await app.module.getUrl()).replace('[::1]', '127.0.0.1')}/admin/deliveries/api`;
  const post = (path: string, body: object = {}): Promise<Response> =>
    fetch(`${base}/${path}`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify(body),
    });
  return {
    retry: async (id) => (await post(`deliveries/${uuidOf(id)}/retry`)).ok,
    cancel: async (id) => (await post(`deliveries/${uuidOf(id)}/cancel`)).ok,
    retryAll: async (status) => {
      const answer = await post('operations', { kind: 'retry', conditions: { channel, ...(status && { status }) } });
      const { id } = (await answer.json()) as Operation;
      const { done } = await until('the operation has ended', async () => {
        const operation = (await (await fetch(`${base}/operations/${id}`)).json()) as Operation;
        return operation.endedAt !== null && operation;
      });
      return done;
    },
    cleanUp: async () => void (await app.module.get(DeliveryCleaner).runOnce()),
  };
}

function byCommand(): Door {
  const run = (...args: string[]): Promise<CommandResult> => runCommand(args, database.url);
  const done = async (...args: string[]): Promise<boolean> => (await run(...args)).code === 0;
  return {
    retry: (id) => done('retry', uuidOf(id)),
    cancel: (id) => done('cancel', uuidOf(id)),
    retryAll: async (status) => {
      const { stdout } = await run('retry', '--channel', channel, ...(status ? ['--status', status] : []), '--json');
      return (JSON.parse(stdout) as Operation).done;
    },
    cleanUp: async () => expect((await run('clean-up')).code).toBe(0),
  };
}

const kept = (): Promise<Record<string, unknown>[]> =>
  database.query(
    `SELECT id, created_at, deadline, payload, dedupe_key FROM deliveries.deliveries WHERE channel = $1 ORDER BY id`,
    [channel],
  );

/** One waiting, one accepted, one failed, one failed whose window has passed, and one cancelled. */
async function fillNamespace(): Promise<Record<'waiting' | 'failed' | 'cancelled', string>> {
  const enqueue = async (key: string): Promise<string> => {
    const { id } = await opener.dataSource.transaction((tx) => outbox.enqueue(tx, key, 'a', Buffer.from('{}')));
    return id;
  };
  await enqueue('accepted');
  await outbox.dispatchNext('w');
  receiver.answer(() => 400);
  const [failed, expired] = [await enqueue('failed'), await enqueue('expired')];
  await outbox.dispatchNext('w');
  await outbox.dispatchNext('w');
  const [cancelled, waiting] = [await enqueue('cancelled'), await enqueue('waiting')];
  await outbox.cancel(cancelled);
  await database.query(`UPDATE deliveries.deliveries SET deadline = clock_timestamp() WHERE id = $1`, [
    uuidOf(expired),
  ]);
  await database.query(`UPDATE deliveries.deliveries SET settled_at = settled_at - interval '900 d'`);
  receiver.answer(() => 204);
  receiver.arrivals.splice(0);
  return { waiting, failed, cancelled };
}

it.each<[string, () => Door | Promise<Door>]>([
  ['the admin API of the process that opened it', () => overHttp(opener)],
  ['the admin API of another process', () => overHttp(stranger)],
  ['the command line', byCommand],
])('%s follows the rules of a namespace', async (_, open) => {
  const door = await open();
  const { waiting, failed, cancelled } = await fillNamespace();
  const before = await kept();
  const answers = [
    await door.retry(cancelled),
    await door.retryAll('cancelled'),
    await door.retryAll(),
    await door.cancel(waiting),
    await door.cleanUp(),
  ];
  // Cancelled, accepted and expired messages can't be retried, neither one by one nor in bulk; a failed one within its window can.
  expect(answers.slice(0, 4)).toEqual([false, 0, 1, true]);
  await expect(outbox.retryFailed(waiting)).rejects.toMatchObject({ code: 'WEBHOOK_STATE' });
  // No deadline has changed and nothing was deleted, not even after 900 days.
  expect(await kept()).toEqual(before);
  expect(before).toHaveLength(5);
  expect(await outbox.dispatchNext('w')).toEqual({ type: 'accepted', id: failed, offline: false });
  expect(await outbox.dispatchNext('w')).toEqual({ type: 'idle' });
  expect(receiver.arrivals.map(({ headers }) => headers['rullst-webhook-id'])).toEqual([failed]);
});

it('the module option `channels` can’t loosen the rules of a namespace', async () => {
  const loose = { [channel]: { retention: { failed: '1s' }, revivesCancelled: true, maxAttempts: 99 } } as const;
  const start = startWebhooksApp(database.url, { keyring: newKeyring() }, { ...options, channels: loose });
  await expect(start).rejects.toThrow('names channel "webhooks.school", which no class of this application declares');
});
