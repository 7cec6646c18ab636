import { handler } from './application';
import { expectCalmUnlessFaulty, plansOf } from './plans';
import { expectAlarm, scenariosOf } from './scenarios';
import { useSite } from './site';

const site = useSite();
const seed = Number(process.env.HARM_SEED ?? 2);
const quietScenarios = scenariosOf(1, 1).filter(({ traffic }) => traffic !== '100 a second');

it.each([...quietScenarios, ...scenariosOf(seed, 2)])(
  'names the handler whose work is missing, and raises an alert: %j',
  (scenario) => expectAlarm(site, scenario),
);

it.each([...plansOf(1, 1), ...plansOf(seed, 3)])('warns of planned work only if it has a fault: %j', (plan) =>
  expectCalmUnlessFaulty(site, plan),
);

it('raises no alert for delays, replaced deliveries, deployments or a weekend without traffic', async () => {
  const handlers = [
    handler({ name: 'crm' }),
    handler({ name: 'reminder', delay: '2h' }),
    handler({ name: 'search', delay: '10m', latestOnly: () => 'index' }),
  ];
  await site.deploy(handlers);
  await site.pass(48, async (step) => {
    await site.catchUp();
    await site.expectLines(/^ok: /);
    if (step % 5 === 4) await site.deploy([...handlers, handler({ name: `added-${step}` })]);
    await site.sell(3);
  });
  await site.skip(60 * 60);
  await site.pass(12);
  await site.expectLines(/^ok: /);
  site.expectNoAlertSoFar();
  const runs = 'SELECT handler, count(*)::integer FROM done WHERE handler = ANY ($1) GROUP BY 1 ORDER BY 1';
  expect(await site.database.query(runs, [['reminder', 'search']])).toEqual([
    { handler: 'reminder', count: 36 },
    { handler: 'search', count: 1 },
  ]);
});
