import { deliveryEvent, type DeliveryHandlerOptions, type Situation } from 'nest-deliveries';
import { handlerOf, record } from '../../handlers/support';
import { Turnstile, useSite } from './site';

const site = useSite();
const signedUp = deliveryEvent<object>('signed_up');
const reportAsked = deliveryEvent<object>('report_asked');
const turnstiles: Turnstile[] = [];
const times = <T>(count: number, each: T): T[] => Array<T>(count).fill(each);

/** A burst of quick emails ends within three minutes. One report has run meanwhile, and 29 remain. */
async function afterBurst(options: Partial<DeliveryHandlerOptions<object>>): Promise<void> {
  const [emails, reports] = [new Turnstile(), new Turnstile()];
  turnstiles.push(emails, reports);
  await site.deploy([
    handlerOf(signedUp, { name: 'welcome', concurrency: 1 }, emails.enter),
    handlerOf(reportAsked, { name: 'report', concurrency: 1, ...options }, reports.enter),
  ]);
  site.stalled = ['welcome', 'report'];
  await record(site.app, ...times(61, signedUp({})), ...times(30, reportAsked({})));
  await emails.turn(1);
  for (let minute = 0; minute < 3; minute += 1) {
    await site.skip(1);
    if (minute < 2) await emails.turn(20);
  }
  emails.allow(Infinity);
  site.stalled = ['report'];
  await site.skip(1);
  await reports.turn(1);
  await site.skip(1);
  await site.catchUp();
}

const minutesLeft = ({ backlog }: Pick<Situation, 'backlog'>): number | null =>
  backlog?.goneAt ? Math.round((backlog.goneAt.getTime() - Date.now()) / 60_000) : null;

/** Of the handler, and of its channel. */
async function estimates(): Promise<(number | null)[]> {
  const problem = (await site.problems()).find(({ handler }) => handler === 'report')!;
  const channel = (await site.app.operations.channelStates()).find((each) => each.channel === 'handlers')!;
  for (const turnstile of turnstiles.splice(0)) turnstile.allow(Infinity);
  return [problem, channel].map(minutesLeft);
}

const takeSeconds = (seconds: number) =>
  site.database.query(`UPDATE deliveries.delivery_counts SET took_ms = succeeded * $1 * 1000 WHERE lane = 'report'`, [
    seconds,
  ]);

it.each([{}, { lateAfter: '1h' }] as const)('estimates 14 minutes for 29 reports of 29 s with %j', async (options) => {
  await afterBurst(options);
  await takeSeconds(29);
  expect(await estimates()).toEqual([14, 14]);
});

it('gives no estimate from the fall of a backlog that was not the handler’s', async () => {
  await afterBurst({});
  await takeSeconds(0);
  expect(await estimates()).toEqual([null, null]);
});

it('gives no estimate from the duration alone while more reports arrive', async () => {
  await afterBurst({});
  await takeSeconds(29);
  await record(site.app, reportAsked({}));
  expect(await estimates()).toEqual([null, null]);
});
