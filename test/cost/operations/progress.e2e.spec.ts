// oxlint-disable jest/expect-expect -- the helpers have the assertions
import { expectLinear, expectOneMoreLevelAtMost, recordWork } from './progress';

it('eventProgress sends one statement, which reads only the deliveries of its event', async () => {
  const size = 200;
  const measureBeside = await recordWork(size);
  const alone = await measureBeside(0);
  const beside = await measureBeside(20_000);
  expectLinear(alone);
  expectLinear(beside);
  expectOneMoreLevelAtMost(alone, beside, size);
});
