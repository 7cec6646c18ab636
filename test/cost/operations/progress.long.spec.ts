import { expectLinear, expectOneMoreLevelAtMost, recordWork, shapes } from './progress';

it('a million unrelated deliveries add at most a tenth to eventProgress, once the indexes have three levels', async () => {
  const size = 2_000;
  const measureBeside = await recordWork(size);
  const alone = await measureBeside(0);
  const inUse = await measureBeside(200_000);
  const beside = await measureBeside(1_000_000);
  process.stderr.write(`Pages for ${size} and ${10 * size} deliveries: ${JSON.stringify({ alone, inUse, beside })}\n`);

  for (const pages of [alone, inUse, beside]) {
    expectLinear(pages);
  }
  expectOneMoreLevelAtMost(alone, beside, size);
  for (const shape of shapes) {
    for (const [index, pages] of beside[shape].entries()) {
      expect(pages).toBeLessThanOrEqual(1.1 * inUse[shape][index]!);
    }
  }
});
