import { estimateBacklog } from '../../../../../libs/operations/src/judging/situation/rules/backlog-trend';

const now = new Date('2026-03-01T12:00:50Z');

/** @param samples from the start of each minute, up to the present one */
function trendOf(samples: readonly number[], due: number): number | null {
  const minutes = samples.map((each, nth) => ({
    at: new Date(now.getTime() - 50_000 - (samples.length - 1 - nth) * 60_000),
    ...{ succeeded: 120, retried: 0, failed: 0, due: each },
  }));
  return estimateBacklog(minutes, due, now).perMinute;
}

it.each([
  ['grows if each minute brings 300 and ends 120', [300, 480, 660, 840], 740, 180],
  ['stays if each minute brings as many as it ends', [500, 500, 500, 500], 400, 0],
  ['is unknown just after one jump', [300, 480], 380, null],
  ['falls after an import', [200, 1_000, 880, 760], 660, -120],
  ['falls after an import that took minutes', [200, 600, 1_000, 880], 780, -120],
  ['ignores samples older than ten minutes', [900, 590, ...Array<number>(9).fill(500)], 500, -10],
  ['starts after it was below a tenth', [500, 49, 300, 300, 380], 500, null],
  ['includes a time when it was a tenth', [500, 50, 300, 300, 380], 500, -30],
])('the trend of a backlog %s', (_, samples, due, perMinute) => {
  expect(trendOf(samples, due)).toBe(perMinute);
});

it('does not take the end of the last burst for a fall if this minute has no sample yet', () => {
  const minutes = [300, 480, 660].map((due, nth) => ({
    at: new Date(now.getTime() - 98_000 - (2 - nth) * 60_000),
    ...{ succeeded: 120, retried: 0, failed: 0, delays: null, due },
  }));
  expect(estimateBacklog(minutes, 540, now)).toEqual({ due: 540, perMinute: 180, goneAt: null });
});
