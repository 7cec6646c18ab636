// @starts-first
import { liveMonth } from './month';
import { minute } from './time';

it('as many months as fit in ten minutes go as the guides say', async () => {
  const began = performance.now();
  let months = 0;
  const fitsAnother = (): boolean => ((performance.now() - began) * (months + 1)) / months < 10 * minute;
  do {
    const counts = await liveMonth(1 + months, 24);
    expect(counts.get('state: accepted')).toBeGreaterThan(0);
    months += 1;
  } while (fitsAnother());
});
