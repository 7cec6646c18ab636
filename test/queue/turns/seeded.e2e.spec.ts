// @starts-first
import { range } from './support/holds';
import { play } from './support/play';
import { plansOf, useQueue } from './support/seeds';

const queue = useQueue();

// Each seed has an option, a naming or a disturbance that the others lack. With 19, two processes share the seats of a handler.
it.each(plansOf([...range(6, 1), 9, 10, 12, 19, 104]))(
  'no delivery is overtaken beyond the bound, with seed %i [SEND-12]',
  async (_, plan) => {
    const { violations } = await play(plan, queue.database.url);
    expect({ plan, violations: violations.slice(0, 3) }).toEqual({ plan, violations: [] });
  },
);
