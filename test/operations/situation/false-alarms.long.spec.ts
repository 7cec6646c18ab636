import { expectCalmUnlessFaulty, plansOf } from './plans';
import { expectAlarm, scenariosOf } from './scenarios';
import { useSite } from './site';

const site = useSite();

it.each(scenariosOf(Number(process.env.HARM_SEED ?? 2), 2))(
  'names the handler whose work is missing, and raises an alert: %j',
  (scenario) => expectAlarm(site, scenario),
);

it.each(plansOf(Number(process.env.HARM_SEED ?? 2), 3))('warns of planned work only if it has a fault: %j', (plan) =>
  expectCalmUnlessFaulty(site, plan),
);
