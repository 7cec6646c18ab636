import { useSimulator } from '../../simulation/simulator';
import { range } from '../../../support/database/holds';
import { type Plan, planOf } from './support/plan';
import { plansOf } from './support/seeds';

const today = useSimulator();

it.each(plansOf([7, 8, 11, ...range(40, 13)]))(
  'no delivery is overtaken beyond the bound, with seed %i',
  async (_, plan) => {
    const { violations } = await today.playBacklog(plan);
    expect({ plan, violations: violations.slice(0, 3) }).toEqual({ plan, violations: [] });
  },
);

describe('no delivery is overtaken beyond the bound', () => {
  const calm: Plan = {
    ...planOf(1),
    groups: 'one',
    members: 'one',
    keys: undefined,
    processes: 1,
    slots: 1,
    traits: [],
  };

  it.each<[string, Partial<Plan>]>([
    ['by newer deliveries after a hold', { disturbances: ['hold'] }],
    ['by a larger tenant after a hold', { members: 'skewed', backlog: 299, disturbances: ['hold'] }],
    ['by rising keys', { keys: 'returning', disturbances: ['retry'] }],
    ['after a shutdown has interrupted its attempt', { disturbances: ['restart'] }],
  ])('%s', async (_, change) => {
    expect((await today.playBacklog({ ...calm, ...change })).violations).toEqual([]);
  });
});
