import { type INestApplication, Module } from '@nestjs/common';
import { DeliveriesModule, deliveryEvent, DeliveryOperations, DeliveryRecorder } from 'nest-deliveries';
import { DeliveriesCommandModule } from 'nest-deliveries/commands';
import { QueueState } from '../../../libs/operations/src/judging/situation/queue-state';
import { AttemptObserver } from '../../../libs/queue/src';
import { handlerOf } from '../../support/handlers/handlers';
import { useApp } from '../../support/fixture';
import { gate, until } from '../../support/until';
import { ServedPage } from '../../support/operators/served-page';
import { runCommand } from '../../support/operators/commands';
import { serve, Shop } from './application';

let app: INestApplication;
let operations: DeliveryOperations;
let url: string;

@Module({
  imports: [
    DeliveriesModule.forRootAsync({ useFactory: () => ({ connection: database.url }) }),
    DeliveriesCommandModule.forRoot(),
  ],
})
class Commands {}

const command = (...args: string[]) => runCommand(args, database.url, Commands);
const open = (path: string) => ServedPage.open(url + path);
const namesOn = (page: ServedPage): string[] => page.rows('Handlers').map((row) => row.split(' ')[0]!);

const [never, uploaded, visited] = ['never', 'uploaded', 'visited'].map((type) => deliveryEvent<object>(type));
const encoded = gate();
const named = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, n) => `${prefix}-${n}`);

const { database } = useApp({
  database: 'shared',
  async tearDown() {
    encoded.open();
    await app.close();
  },
});

beforeAll(async () => {
  ({ app, url } = await serve(database, [
    Shop,
    ...[...named('archive', 5), 'survey'].map((name) => handlerOf(never!, { name })),
    ...named('track', 10).map((name) => handlerOf(visited!, { name })),
    handlerOf(uploaded!, { name: 'video', concurrency: 1, sendTimeout: '1h' }, () => encoded.passed),
  ]));
  operations = app.get(DeliveryOperations);
  const recorder = app.get(DeliveryRecorder);
  for (const event of [visited!({}), ...Array(15).fill(uploaded!({}))]) await recorder.emit(event);
  await until('the visits are counted, and a video runs', async () => {
    await app.get(AttemptObserver).flush();
    const found = await database.query(
      `SELECT FROM deliveries.deliveries WHERE lane = 'video' AND claim_token IS NOT NULL
          AND EXISTS (SELECT FROM deliveries.delivery_handlers) AND EXISTS (SELECT FROM deliveries.delivery_schedules)
          AND (SELECT sum(succeeded) FROM deliveries.delivery_counts WHERE lane <> '') = 10`,
    );
    return found.length === 1;
  });
});

describe('among 26 handlers', () => {
  it('Now shows the one that is running and those that have run, and no idle one', async () => {
    expect(namesOn(await open('now'))).toEqual([...named('track', 9), 'video']);
  });

  it('the table has the active ones before the idle ones', async () => {
    expect(namesOn(await open('handlers')).slice(0, 12)).toEqual([...named('track', 10), 'video', 'archive-0']);
  });

  it('the table can be filtered by a part of the name, also together with an event', async () => {
    const page = await open('handlers?name=+EXPORT+&event=');
    expect([page.headline, namesOn(page)]).toEqual([
      '2 handlers with “EXPORT” in the name',
      ['export', 'export-failed'],
    ]);
    expect(namesOn(await open('handlers?name=-1&event=visited'))).toEqual(['track-1']);
    expect((await open('handlers?name=<b>%25')).text).toMatch(
      /^No handlers with “<b>%” in the name.*Show all handlers/,
    );
  });

  it('the latest deliveries begin with the running one, although 14 newer ones wait', async () => {
    const rows = (await open('handler?name=video')).rows('Deliveries');
    expect(rows.map((row) => /Running|Due/.exec(row)![0])).toEqual(['Running', ...Array(9).fill('Due')]);
  });
});

describe('the name of a handler', () => {
  it.each([
    [['daily-report'], 'handlers', 'daily-report'],
    [['--handler', 'daily-report'], 'handlers', 'daily-report'],
    [['--handler', ' "Loyalty" '], 'handlers', 'loyalty'],
    [['--lane', 'loyalty'], 'handlers', 'loyalty'],
    [['handlers', '--handler', 'survey'], 'handlers', 'survey'],
    [['receipt'], 'email.handlers', 'receipt'],
    [['handlers'], 'handlers', null],
  ])('pauses and resumes with %j', async (args, channel, lane) => {
    const whom = lane ? ` ${lane}` : '';
    expect(await command('pause', ...args)).toEqual({
      code: 0,
      stdout: `Paused${whom} until it is resumed.\n`,
      stderr: '',
    });
    expect(await operations.pauses()).toMatchObject([{ channel, lane }]);
    expect((await command('resume', ...args)).stdout).toBe('Resumed.\n');
    expect(await operations.pauses()).toEqual([]);
  });

  it.each([
    [['--handler', 'daily-repot'], /did you mean "daily-report"/],
    [['daily-repot'], /did you mean "daily-report"/],
    [['survey'], /"handlers --handler survey"/],
    [['--all', '--handler', 'crm'], /cannot be combined/],
    [['--lane', 'crm', '--handler', 'crm'], /cannot be combined/],
    [['email.handlers', '--handler', 'crm'], /is in handlers/],
  ])('refuses to pause with %j, and says what to write', async (args, advice) => {
    expect(await command('pause', ...args)).toMatchObject({ code: 2, stderr: expect.stringMatching(advice) });
    expect(await operations.pauses()).toEqual([]);
  });

  it.each(['video ', ' video\n', '"video"', '\u200bvideo'])('selects its deliveries as %j', async (handler) => {
    expect(await operations.count({ handler })).toMatchObject({ count: 15 });
    expect((await open(`messages?handler=${encodeURIComponent(handler)}`)).headline).toBe('15 deliveries');
    expect(await command('list', '--handler', handler, '--status', 'failed')).toMatchObject({ stderr: '' });
  });
});

describe('a database that lacks resources is not called unreachable', () => {
  it('when it refuses an operator’s change', async () => {
    await database.query(`
      CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'no space' USING ERRCODE = '53100'; END $$;
      CREATE TRIGGER refuse BEFORE INSERT ON deliveries.delivery_pauses EXECUTE FUNCTION refuse()`);
    const cause = 'PostgreSQL cannot store data: its disk is full (53100)';
    expect(await command('pause', 'video')).toMatchObject({ code: 1, stderr: `nest-deliveries: ${cause}: no space\n` });
    const page = await (await open('handler?name=video')).click('For 2 hours');
    expect([page.status, page.headline]).toEqual([503, cause]);
    const answer = await fetch(`${url}api/pause`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ channel: 'handlers' }),
    });
    expect(await answer.json()).toMatchObject({ statusCode: 503, message: expect.stringContaining(cause) });
    await database.query('DROP FUNCTION refuse CASCADE');
  });

  it('when it refuses the dashboard a connection', async () => {
    const refusal = Object.assign(new Error('sorry, too many clients already'), { code: '53300' });
    const read = jest.spyOn(app.get(QueueState), 'read').mockRejectedValue(refusal);
    const { text } = await open('now').finally(() => read.mockRestore());
    expect(text).toMatch(
      /the database lacks resources PostgreSQL has no free connection \(53300\).*Lower the pool sizes/i,
    );
  });
});
