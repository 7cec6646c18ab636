import 'reflect-metadata';
import { setTimeout as sleep } from 'node:timers/promises';
import fc from 'fast-check';
import { failed, retry } from 'nest-deliveries';
import { Pacer, systemClock } from '../../../libs/queue/src/channels/rates/pacer';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { type DeliveriesApp, startDeliveriesApp } from '../../support/deliveries-app';
import { edited, latestOnly, priceWanted, tenant } from '../../support/handlers/jobs';

// Arguments: the database's URL and a seed. The message `edit` makes it edit products until the message `rest`.

const [url, seed] = process.argv.slice(2) as [string, string];
const numbers = fc.sample(fc.nat(1_000_000), { seed: Number(seed), numRuns: 10_000, unbiased: true });
let drawn = 0;
const below = (limit: number): number => numbers[drawn++ % numbers.length]! % limit;

let app: DeliveriesApp;
let isEditing = false;

// It writes the version of its event outside any transaction, so nothing but the queue keeps a copy from going back.
const copy = handlerOf(
  edited,
  { name: 'copy', latestOnly, tenant, keys: 'shared', retry: { first: 100, max: 200 } },
  async ({ id, version }) => {
    await sleep(below(4) === 0 ? below(600) : below(10));
    const fate = below(10);
    if (fate === 0) return failed('refused');
    if (fate === 1) return retry('busy');
    await app.dataSource.query('INSERT INTO copies (id, version) VALUES ($1, $2)', [id, version]);
    return fate === 2 && retry('answer_lost');
  },
);

/**
 * When the pacer has let attempts start, by its own last look at a clock that all processes share. Unlike the time at
 * which the handler runs, a stall can't move that next to later turns.
 */
const turns: number[] = [];
let lastReadAt = 0;
systemClock.now = () => (lastReadAt = Number(process.hrtime.bigint()) / 1e6);
// oxlint-disable-next-line typescript/unbound-method -- called with its pacer below
const { wait, waitForReservation } = Pacer.prototype;
Pacer.prototype.wait = async function (key, perSecond) {
  const postponement = await wait.call(this, key, perSecond);
  if (!postponement) {
    turns.push(lastReadAt);
  }
  return postponement;
};

Pacer.prototype.waitForReservation = async function (...args) {
  const postponement = await waitForReservation.apply(this, args);
  if (!postponement) {
    turns.push(lastReadAt);
  }
  return postponement;
};

const perTenant = handlerOf(priceWanted, { name: 'prices', tenant, perSecondPerTenant: 10 }, ({ shop }) =>
  process.send!({ shop, at: turns.shift() }),
);

const paced = handlerOf(orderPaid, { name: 'paced', perSecond: 20, maxAttempts: 1 }, () => {
  const turn = turns.shift();
  return turn === undefined ? failed('no_turn') : process.send!(turn);
});

async function editOne(): Promise<void> {
  const undo = new Error('undo');
  const id = String(below(6));
  await app.dataSource
    .transaction(async (tx) => {
      const [[{ version }]] = await tx.query(
        `UPDATE products SET version = nextval('versions') WHERE id = $1 RETURNING version`,
        [id],
      );
      await app.recorder.record(tx, edited({ id, version, shop: `shop ${below(2)}` }));
      await sleep(below(5));
      if (below(8) === 0) throw undo;
    })
    .catch((error: unknown) => (error === undo ? undefined : Promise.reject(error)));
}

async function editUntilRest(): Promise<void> {
  // oxlint-disable-next-line no-unmodified-loop-condition -- a message ends it
  while (isEditing) await editOne().then(() => sleep(below(40)));
  process.send!('resting');
}

async function main(): Promise<void> {
  app = await startDeliveriesApp(url, [copy, paced, perTenant], {
    logAttempts: 'none',
    sendTimeout: '3s',
    lease: '8s',
  });
  process.on('message', (message) => {
    isEditing = message === 'edit';
    if (isEditing) void editUntilRest();
  });
  process.send!('ready');
}

void main();
