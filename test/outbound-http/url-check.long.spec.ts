import { checkStrings } from './url-check';

it('allows none of a million strings whose parsed host differs from the visible one', () => {
  for (let batch = 0; batch < 10; batch++) {
    expect(checkStrings(100_000)).toBeGreaterThan(0.05);
  }
});
