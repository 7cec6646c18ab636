// An ordered delivery has failed, and those behind it have waited for longer than their maxAge.
import { type INestApplication, Module } from '@nestjs/common';
import { DeliveriesModule, deliveryEvent, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { ServedPage } from '../../support/operators/served-page';
import { runCommand } from '../../support/operators/commands';
import { handlerOf } from '../../support/handlers/handlers';
import { scriptedChannel } from '../../support/channels/scripted-channel';
import { compileDeliveriesApp, hostDatabase } from '../../support/deliveries-app';
import { record, useApp } from '../../support/fixture';
import { until } from '../../support/until';

const fixture = useApp({ database: 'shared' });
const { database } = fixture;
const moved = deliveryEvent<{ step: number }>('parcel_moved');
const ledger = scriptedChannel({ name: 'ledger', maxAge: '1h' });
const actor = 'ada';

let app: INestApplication;
let operations: DeliveryOperations;
let dashboard: string;
let isBroken: boolean;
let ran: number[];
/** The failed delivery, and the three behind it, of which two are past their maxAge. */
let ids: string[];
let head: string;

beforeAll(async () => {
  const options = { name: 'track', orderingKey: () => 'parcel 1', maxAttempts: 1, maxAge: '2h' } as const;
  const handler = handlerOf(moved, options, ({ step }) => {
    if (isBroken) throw new Error('The carrier is down.');
    ran.push(step);
  });
  const module = await compileDeliveriesApp(database.url, [handler, ledger.type], {
    run: ['handlers'],
    admin: { guards: [{ canActivate: () => true }], isOperator: () => true, actor: () => actor },
  });
  app = fixture.keep(module.createNestApplication({ forceCloseConnections: true }));
  await app.listen(0, '127.0.0.1');
  operations = app.get(DeliveryOperations);
  dashboard = `${await app.getUrl()}/admin/deliveries/`;
});

const age = (aged: string[], interval: string) =>
  database.query('UPDATE deliveries.deliveries SET waiting_since = now() - $2::interval WHERE id = ANY($1)', [
    aged,
    interval,
  ]);

const rowsOf = (channel: string) =>
  database.query<any>('SELECT * FROM deliveries.deliveries WHERE channel = $1 ORDER BY ordinal', [channel]);

beforeEach(async () => {
  isBroken = true;
  ran = [];
  for (const step of [0, 1, 2, 3]) await record(app, moved({ step }));
  await fixture.reach(1, 'failed');
  isBroken = false;
  ids = (await rowsOf('handlers')).map(({ id }) => id);
  head = ids[0]!;
  await age(ids.slice(0, 3), '121 min');
  await age(ids.slice(3), '110 min');
});

afterEach(async () => {
  await until('operations have ended', async () => (await operations.operationList({ active: true })).length === 0);
  await database.query('DELETE FROM deliveries.deliveries');
});

async function stepsAfter(successes: number) {
  await fixture.reach(successes, 'succeeded');
  return ran;
}

const untilNextHasExpired = () =>
  until('the next one has expired', async () => (await operations.show(ids[1]!)).lastError === 'expired');

describe('the methods and the API', () => {
  it('let the next delivery expire after a plain cancel', async () => {
    expect(await operations.cancel(head, { actor })).toStrictEqual({ was: 'failed', wasInFlight: false });
    await untilNextHasExpired();
    expect(ran).toEqual([]);
  });

  it('run the others after a cancel with restartAgeBehind', async () => {
    const response = await fetch(`${dashboard}api/deliveries/${head}/cancel`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ restartAgeBehind: true }),
    });

    expect(await response.json()).toEqual({ was: 'failed', wasInFlight: false, restartedBehind: 3 });
    expect(await stepsAfter(3)).toEqual([1, 2, 3]);
  });

  it('run the others after a bulk cancel with restartAgeBehind', async () => {
    await operations.begin('cancel', { ids: ids.slice(0, 2) }, { actor, startIn: 0, restartAgeBehind: true });
    expect(await stepsAfter(2)).toEqual([2, 3]);
  });

  it('count those that would expire, without those that are cancelled too', async () => {
    expect(await operations.preview('retry', { handler: 'track' })).toMatchObject({ count: 1, expiringBehind: 2 });
    expect(await operations.preview('cancel', { ids: ids.slice(0, 2) })).toMatchObject({ expiringBehind: 1 });
    expect(await operations.preview('cancel', { handler: 'track' })).not.toHaveProperty('expiringBehind');
    await age(ids, '110 min');
    expect(await operations.preview('cancel', { ids: [head] })).not.toHaveProperty('expiringBehind');
  });
});

describe('the dashboard', () => {
  const warning = '2 later deliveries have waited for longer than their maxAge';
  const failedList = () => ServedPage.open(`${dashboard}messages?status=failed`);

  it('offers to restart their age when one delivery is cancelled', async () => {
    const page = await ServedPage.open(`${dashboard}messages/${head}`);
    expect(page.text).toContain(warning);

    await page.click('Cancel it, and restart their age');

    expect(await stepsAfter(3)).toEqual([1, 2, 3]);
  });

  it('asks before it retries all', async () => {
    const question = await (await failedList()).click('As fast as possible');
    expect(question.text).toContain(warning);
    expect(await operations.show(head)).toMatchObject({ status: 'failed' });

    await question.click('As fast as possible');

    expect(await stepsAfter(4)).toEqual([0, 1, 2, 3]);
  });

  it('keeps their age if the operator declines', async () => {
    const question = await (await failedList()).click('As fast as possible');
    await question.click('As fast as possible', { restartAgeBehind: '' });
    await untilNextHasExpired();
    expect(ran).toEqual([0]);
  });

  it.each(['begin', 'selected'])('retries without asking for a script that posts to %s', async (action) => {
    const token = 'a'.repeat(43);
    const fields = action === 'begin' ? 'kind=retry&status=failed' : `act=send&id=${head}`;

    await fetch(dashboard + action, {
      method: 'POST',
      headers: { cookie: `operator=grace; nest-deliveries-form=${token}` },
      body: new URLSearchParams(`token=${token}&${fields}`),
      redirect: 'manual',
    });

    await untilNextHasExpired();
    expect(ran).toEqual([0]);
  });

  it.each(['Cancel', 'Send now'])('asks after "%s" on selected deliveries', async (label) => {
    const question = await (await failedList()).click(label, { id: head });
    expect(question.text).toContain(warning);
    expect(question.html).toContain('name="restartAgeBehind"');
  });
});

describe('the command, without the classes of the application', () => {
  function run(...args: string[]) {
    @Module({ imports: [hostDatabase(database.url), DeliveriesModule.forRoot(), DeliveriesCommandModule.forRoot()] })
    class Commands {}
    return runCommand(args, database.url, Commands);
  }

  const note = /2 later deliveries have waited for longer than their maxAge.*--restart-age-behind/;

  it('says in a dry run how many would expire, and runs them with --restart-age-behind', async () => {
    expect((await run('retry', '--handler', 'track', '--dry-run')).stderr).toMatch(note);

    expect(await run('cancel', head, '--restart-age-behind')).toEqual({
      code: 0,
      stdout: 'Cancelled: it was failed. Restarted the age of 3 deliveries behind it.\n',
      stderr: '',
    });
    expect(await stepsAfter(3)).toEqual([1, 2, 3]);
  });

  it('says after a plain cancel how to free the key', async () => {
    const { code, stderr } = await run('cancel', head);
    expect({ code, stderr }).toEqual({ code: 0, stderr: expect.stringMatching(note) });
    await untilNextHasExpired();

    const words = /with: (retry .*)$/m.exec(stderr)![1]!.match(/'.*?'|\S+/g)!;
    await run(...words.map((word) => word.replaceAll("'", '')));

    expect(await stepsAfter(3)).toEqual([1, 2, 3]);
  });

  it("says that it doesn't know the maxAge of a channel", async () => {
    const recorder = app.get(DeliveryRecorder);
    const draft = { destination: 'books', payload: {}, orderingKey: 'account 1' };
    await recorder.transaction((tx) => recorder.enqueue(tx, ledger.type, [draft, draft]));
    const [first, second] = (await rowsOf('ledger')).map(({ id }) => id);
    await age([second], '61 min');
    expect(await operations.preview('cancel', { ids: [first] })).toMatchObject({ expiringBehind: 1 });

    expect((await run('cancel', first)).stderr).toContain('1 later delivery may have waited for longer than');
  });
});
