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
