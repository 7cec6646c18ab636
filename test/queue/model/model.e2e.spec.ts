// A failing history is shrunk and printed in words, with the seed and path that repeat it:
//
//   MODEL_SEED=… MODEL_PATH=… npx jest test/queue/model/model.e2e
//
// MODEL_RUNS=500 changes the number of histories, and MODEL_LOG=1 prints each step as it runs. commands.ts defines the steps;
// queue-model.ts and tables.ts define the rules checked after each one.
import { checkHistories } from './check-histories';

it('no rule is broken in 8 random histories', async () => {
  expect(await checkHistories(8, 1)).toBeGreaterThan(0);
}, 600_000);
