import { DeliveriesHealthIndicator, type Situation } from 'nest-deliveries';
import { Doctor } from '../../../../libs/operations/src';
import { longOnly, longTest } from '../../../support/long-run';
import { startRelay } from '../../../support/servers/relay';
import { until } from '../../../support/until';
import { emailHandler, handler, type Order, withEmail } from './application';
import { Turnstile, useSite } from './site';

// The cases of the long run have rows in rules/planned-waits.spec.ts and rules/missing-workers.spec.ts.

const site = useSite();
const actor = 'ada';
const ownKey = ({ order }: Order): number => order;
let slow: Turnstile;

beforeEach(() => {
  slow = new Turnstile();
  site.stalled = ['crm', 'export'];
});

const minutesTo = (time: Date | null, { at }: Situation): number => (time!.getTime() - at.getTime()) / 60_000;
const first = async (): Promise<Situation> => (await site.problems(site.outsider))[0]!;
const done = async (): Promise<number> => (await site.database.query('SELECT FROM done')).length;

async function expectCalm(): Promise<void> {
  site.expectNoAlertSoFar();
  expect((await site.outsider.module.get(Doctor).examine()).filter(({ status }) => status !== 'ok')).toEqual([]);
  const { deliveries } = await site.app.module.get(DeliveriesHealthIndicator).readiness();
  expect(deliveries.degraded).toBeUndefined();
}

it('lateAfter decides when each handler is late, also in a process without their code', async () => {
  const relay = await startRelay();
  try {
    const reset = emailHandler('reset', undefined, { lateAfter: '2m' });
    const handlers = [reset, handler({ name: 'invoice' }), handler({ name: 'report', lateAfter: '4h' })];
    await site.deploy(handlers, withEmail(relay.port));
    await site.app.operations.pause({ channel: '*' }, { actor });
    await site.sell(1);
    await site.deploy([], { run: [] });
    const lateAfter = async (minutes: number): Promise<Set<unknown>> => {
      await site.skip(minutes - site.minutes);
      return new Set((await site.problems()).filter(({ harm }) => harm === 'late').map((each) => each.handler));
    };
    expect(await lateAfter(0.5)).toEqual(new Set());
    expect(await lateAfter(2)).toEqual(new Set(['reset']));
    await site.pass(12);
    site.expectAlert('alertname="DeliveriesWorkLate",handler="reset"');
    expect(await lateAfter(235)).toEqual(new Set(['reset', 'invoice']));
    expect(await lateAfter(240)).toEqual(new Set(['reset', 'invoice', 'report']));
  } finally {
    await relay.close();
  }
});

describe('a long attempt', () => {
  it.each<[number, object]>([[12, { latestOnly: ownKey }], ...longOnly<[number, object]>([1, {}])])(
    'is a note with its start and its timeout, if %d run',
    async (count, options) => {
      await site.deploy([handler({ name: 'export', sendTimeout: '2h', concurrency: 12, ...options }, slow.enter)], {
        handlers: { concurrency: 40 },
      });
      // A claim has the time of its worker, which the site's clock doesn't move.
      const realNow = Date.now;
      const clock = jest.spyOn(Date, 'now').mockImplementation(() => realNow() - 3_600_000);
      await site.sell(count);
      await until('all run', async () => (await site.app.operations.count({ state: 'running' })).count === count);
      clock.mockRestore();
      await site.skip(33);
      await site.pass(12);
      await site.expectLines(/^note: export has been running since .* sendTimeout ends at /);
      const note = await first();
      expect([note.since, note.until].map((time) => Math.round(minutesTo(time, note) / 5) * 5)).toEqual([-45, 75]);
      await expectCalm();
      slow.allow(Infinity);
    },
  );

  it('makes the next delivery late only when that has waited for half an hour itself', async () => {
    await site.deploy([
      handler({ name: 'export', sendTimeout: '2h', concurrency: 1, orderingKey: ownKey }, slow.enter),
    ]);
    await site.sell(1);
    await slow.turn(0);
    await site.skip(40);
    await site.sell(1);
    await site.pass(24);
    await site.expectLines(/^note: export has been running since .* 1 more waits/);
    await expectCalm();
    await site.skip(8);
    await site.expectLines(/^warning: export is late.*concurrency/);
    slow.allow(Infinity);
  });
});

describe('a rate limit', () => {
  it.each<[string, object]>([
    ['with keys', { orderingKey: ownKey }],
    ...longOnly<[string, object]>(['without keys', {}]),
  ])('is a note with its end until its worker stops, %s', async (_, options) => {
    // Two hours of work.
    await site.deploy([handler({ name: 'crm', perSecond: 1 / 60, lateAfter: '4h', ...options })]);
    await site.sell(120);
    await site.awaitRun('crm');
    await site.skip(36);
    await site.pass(12, () => site.awaitRun('crm'));
    await site.expectLines(/^note: crm is limited to 1 run per minute.* 11\d deliveries wait.* at about /);
    const note = await first();
    expect(minutesTo(note.until, note) / note.waiting).toBeCloseTo(1.04, 1);
    await expectCalm();

    await site.deploy([], { run: [] });
    await site.skip(4);
    await site.expectLines(/^critical: No worker has run the handler crm/);
  });

  longTest('is not blamed for a handler that hangs', async () => {
    await site.deploy([handler({ name: 'crm', perSecond: 5, concurrency: 1 }, slow.enter)]);
    await site.sell(20);
    await slow.turn(0);
    await site.skip(2);
    await site.expectLines(/^warning: crm is behind/);
    slow.allow(Infinity);
  });
});

describe('globalConcurrency', () => {
  async function queueUp(count: number, options: object = {}): Promise<void> {
    await site.deploy([handler({ name: 'export', globalConcurrency: 2, sendTimeout: '4m', ...options }, slow.enter)]);
    await site.sell(count);
    await slow.turn(0);
  }

  it.each<[string, number, object]>([
    ['many without keys', 40, {}],
    ...longOnly<[string, number, object]>(['a few with keys', 4, { orderingKey: ownKey }]),
  ])('is a note until the work is late, and then names the option, for %s', async (_, count, options) => {
    await queueUp(count, options);
    await site.skip(16);
    await site.pass(12);
    await site.expectLines(/^note: export is limited to 2 runs at once.* deliveries wait/);
    await expectCalm();
    await site.pass(12);
    await site.expectLines(
      /^warning: (?!.*workers)export is late.* limited to 2 runs at once.*Raise its globalConcurrency/,
    );
    site.expectAlert('alertname="DeliveriesWorkLate",handler="export"');
    slow.allow(Infinity);
  });

  it('is named for brief attempts too, and puts work at risk that outlasts maxAge', async () => {
    await queueUp(60, { maxAge: '20m' });
    await site.skip(2);
    await slow.turn(30);
    await until('they are done', async () => (await done()) === 30);
    await site.catchUp();
    await site.expectLines(/^note: export is limited to 2 runs at once.* deliveries wait/);
    await site.skip(19);
    await site.expectLines(/^warning: export is limited to .*Raise globalConcurrency or maxAge/);
    slow.allow(Infinity);
  });

  longTest('is not blamed while seats are free', async () => {
    await queueUp(40, { concurrency: 1 });
    await site.skip(32);
    await site.expectLines(/^warning: (?!.*at once)export is late.*add workers/);
    slow.allow(Infinity);
  });

  longTest('does not excuse a worker that has stopped', async () => {
    await queueUp(40);
    await site.deploy([], { run: [] });
    await site.skip(4);
    await site.expectLines(/^critical: No worker has run the handler export/);
    slow.allow(Infinity);
  });
});

it('says when a replay will end, also of the events that it has not queued yet', async () => {
  await site.deploy([]);
  await site.sell(1_200);
  await site.deploy([handler({ name: 'crm', concurrency: 1 }, slow.enter)]);
  const { startedAt } = await site.app.operations.replay({ handler: 'crm' }, { actor });
  const prepared = `SELECT FROM deliveries.deliveries WHERE channel = 'handlers'`;
  await until('its queue is full', async () => (await site.database.query(prepared)).length === 1_000);
  await slow.turn(0);
  for (const handled of [120, 240]) {
    await site.skip(3);
    await slow.turn(120);
    await until('they are done', async () => (await done()) === handled);
    await site.catchUp();
    await site.expectLines(/^note: crm is working through a replay of 1,200 events.* at about /);
    const note = await first();
    const pace = handled / (site.minutes - minutesTo(startedAt, note));
    expect(minutesTo(note.until, note) / ((1_200 - handled) / pace)).toBeCloseTo(1, 1);
  }
  await site.skip(30);
  await site.expectLines(/^warning: crm is late/);
  await site.app.operations.pause({ channel: 'handlers' }, { actor });
  slow.allow(Infinity);
});
