// @starts-first
import { liveMonth } from './month';
import { minute } from './time';

it('as many months as fit in ten minutes go as the guides say', async () => {
  const began = performance.now();
  let months = 0;
  const fitsAnother = (): boolean => ((performance.now() - began) * (months + 1)) / months < 10 * minute;
  do {
    // `npm run test:slow` has seed 1.
    const counts = await liveMonth(2 + months);
    expect(counts.get('state: accepted')).toBeGreaterThan(0);
    months += 1;
  } while (fitsAnother());
});
