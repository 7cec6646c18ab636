// `handlers.byName[…].schedule` acts like a changed decorator.
import { ConfigService } from '@nestjs/config';
import { DeliveriesOptionsError, gaveUp, scheduled } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { mailer } from '../integrations/support';
import { handlerOf, orderPaid } from '../../support/handlers/handlers';
import { by, daily, tick, useSchedules } from './support';

const { fixture, runs, report, start } = useSchedules();
const withSchedule = (schedule: unknown, name = 'report') => ({
  handlers: { byName: { [name]: { schedule: schedule as never } } },
});

class Emails {
  @EmailHandler(scheduled(daily()), { name: 'digest' })
  digest({ at }: { at: string }) {
    runs.push(at);
    return null;
  }

  @EmailHandler(orderPaid, { name: 'receipt' })
  receipt() {
    return null;
  }
}

/** A zone without summer time that is two hours behind UTC. */
const twoHoursBehind = 'America/Noronha';

describe('configuration', () => {
  const cases: [string, Record<string, string>, string][] = [
    ['nothing', {}, tick(0, 2)],
    ['the expression', { REPORT_CRON: ` ${daily(1).replaceAll(' ', '  ')}\r\n` }, tick(0, 3)],
    ['the expression in quotes', { REPORT_CRON: `"${daily(1)}"` }, tick(0, 3)],
    ['all in quotes', { REPORT_CRON: `'${daily(1)}'\r`, REPORT_ZONE: '"UTC"', REPORT_DISABLED: '"false"' }, tick(0, 1)],
    ['the time zone', { REPORT_ZONE: 'utc\n' }, tick(0)],
  ];

  function scheduleFrom(variables: Record<string, string>) {
    const config = new ConfigService<Record<string, string | undefined>>(variables);
    return {
      cron: config.get<string>('REPORT_CRON'),
      timeZone: config.get<string>('REPORT_ZONE'),
      disabled: config.get<string>('REPORT_DISABLED'),
    };
  }

  /** The ticks of one day, by case. Each case has its own handler. */
  const ticksByCase = fixture.share(async () => {
    const ticks: Record<string, string[]> = {};
    const declared = scheduled(daily(), { timeZone: twoHoursBehind });
    const providers = cases.map(([what], n) =>
      handlerOf(declared, { name: `report-${n}` }, ({ at }) => (ticks[what] ??= []).push(at)),
    );
    const entries = cases.map(([, variables], n) => [`report-${n}`, { schedule: scheduleFrom(variables) }]);
    const { tester } = await start(providers, { handlers: { byName: Object.fromEntries(entries) } });
    await tester.drain({ until: '1d' });
    return ticks;
  });

  it.each(cases)("that sets %s keeps the decorator's other values", (what, _, expected) => {
    expect(ticksByCase()[what]).toEqual([expected]);
  });
});

it.each([
  [undefined, 'true', []],
  [true, 'false', [tick(0)]],
  [true, undefined, []],
])(
  'with disabled: %p in the decorator and %p by name, the ticks follow the latter if it is set',
  async (declared, disabled, ticks) => {
    const provider = report({}, undefined, scheduled(daily(), { disabled: declared }));
    const { tester, operations } = await start([provider], withSchedule({ disabled }));
    await tester.drain({ until: '1d' });
    expect(runs).toEqual(ticks);
    await operations.runNow('report', by);
    expect(await tester.drain()).toMatchObject([{ outcome: 'succeeded' }]);
  },
);

it('does not switch a schedule on against handlers.schedules', async () => {
  const { handlers } = withSchedule({ disabled: false });
  const { tester } = await start([report()], { handlers: { ...handlers, schedules: false } });
  expect(await tester.drain({ until: '1d' })).toEqual([]);
});

it('replaces the stored schedule in a deployment, skips its missed tick, and keeps reactions', async () => {
  const providers = [
    report({ maxAttempts: 1 }, () => Promise.reject(new Error('down'))),
    handlerOf(gaveUp(scheduled(daily()), 'report'), { name: 'tell' }),
  ];
  const old = await start(providers, withSchedule(undefined));
  await old.tester.drain();
  await old.clock.advance('1d');
  await old.close();

  const { tester, operations } = await start(providers, withSchedule({ cron: daily(1) }));

  expect(await tester.drain({ until: '1d' })).toMatchObject([{ outcome: 'failed' }, { outcome: 'succeeded' }]);
  expect(runs).toEqual([tick(1, 1)]);
  expect(await operations.schedules()).toMatchObject([{ handler: 'report', expression: daily(1) }]);
});

it('accepts quotes around the arguments of the decorator too', async () => {
  const { tester } = await start([
    report({}, undefined, scheduled(`"${daily()}"`, { timeZone: `'${twoHoursBehind}'` })),
  ]);
  await tester.drain({ until: '1d' });
  expect(runs).toEqual([tick(0, 2)]);
});

it.each([
  [{ cron: daily(1) }, `"${daily(1)}" (UTC)`],
  [{ timeZone: twoHoursBehind }, `"${daily()}" (${twoHoursBehind})`],
])("a worker that lacks %j warns once that it replaces that with the decorator's", async (schedule, configured) => {
  const warningsOfStart = async (overrides: unknown) => {
    const worker = await start([report()], withSchedule(overrides));
    await worker.tester.drain();
    await worker.tester.drain();
    await worker.close();
    return fixture.warnings.splice(0);
  };

  expect([await warningsOfStart(schedule), await warningsOfStart(schedule)]).toEqual([[], []]);
  expect(await warningsOfStart({ cron: undefined })).toEqual([
    expect.stringContaining(`Handler "report" now has the schedule "${daily()}" (UTC) instead of ${configured}`),
  ]);
});

it('applies to an email handler', async () => {
  const { tester } = await start([Emails], { ...withSchedule({ cron: daily(1) }, 'digest'), imports: mailer() });
  await tester.drain({ until: '1d' });
  expect(runs).toEqual([tick(0, 1)]);
});

it('starts if a test has replaced that email handler with a mock', async () => {
  const { operations } = await start(
    [{ provide: Emails, useValue: {} } as never],
    withSchedule({ cron: daily(1) }, 'digest'),
  );
  expect(await operations.schedules()).toEqual([]);
});

it.each<[string, unknown, string]>([
  ['report', { cron: '0 25 * * *', disabled: true }, '.cron: the cron expression "0 25 * * *" is invalid'],
  ['report', { cron: '' }, '.cron: the cron expression "" is invalid'],
  ['report', { cron: '*/90 * * * *' }, '.cron: the cron expression "*/90 * * * *" has a step of 90 minutes'],
  ['report', { cron: 6 }, '.cron must be a cron expression; got 6'],
  ['report', { timeZone: 'Europe/Berln' }, '.timeZone: the time zone "Europe/Berln" is unknown'],
  ['report', { timeZone: '"BST"' }, '.timeZone: the time zone "\\"BST\\"" is ambiguous'],
  ['digest', { timeZone: 'BST' }, '.timeZone: the time zone "BST" is ambiguous'],
  ['report', { disabled: 'staging' }, '.disabled must be true or false; got "staging"'],
  ['report', { timezone: 'UTC' }, ': there is no option "timezone"; the nearest is "timeZone"'],
  ['report', '0 6 * * *', ' must be an object'],
  ['crm', { cron: '0 6 * * *' }, ' is set, but that handler has no schedule'],
  ['receipt', { disabled: true }, ' is set, but that handler has no schedule'],
  ['*', { disabled: true }, " needs a handler's name"],
])('for %s, %j stops the start and names the entry', async (name, schedule, problem) => {
  const providers = [report(), handlerOf(orderPaid, { name: 'crm' }), Emails];
  const starting = start(providers, { ...withSchedule(schedule, name), imports: mailer() });
  await expect(starting).rejects.toThrow(`handlers.byName.${name}.schedule${problem}`);
  await expect(starting).rejects.toThrow(DeliveriesOptionsError);
});
