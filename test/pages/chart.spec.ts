import { timeChart, type TimeChart } from '../../libs/pages/src';

const chartOf = (values: readonly (readonly (number | null)[])[], more: Partial<TimeChart> = {}): string =>
  timeChart({
    title: 'Attempts',
    summary: 'Some',
    kind: 'bars',
    series: [
      { label: 'Delivered', tone: 'good' },
      { label: 'Failed', tone: 'bad' },
    ],
    points: values.map((each, at) => ({ label: `12:0${at}`, values: each })),
    format: String,
    ...more,
  }).toString();

const scaleOf = (chart: string): string[] => /class="scale".*?<\/div>/s.exec(chart)![0].match(/[\d.]+(?=<\/span>)/g)!;
const pathOf = (chart: string, name: string): string => new RegExp(`class="${name}"\\s+d="([^"]*)"`).exec(chart)![1]!;

describe('a chart', () => {
  it('stacks its series on one labelled scale', () => {
    const chart = chartOf([[10, 20]]);
    expect(scaleOf(chart)).toEqual(['30', '15', '0']);
    expect([pathOf(chart, 'bars good'), pathOf(chart, 'bars bad')]).toEqual([
      'M1 100v-33.33h8v33.33z',
      'M1 66.67v-66.67h8v66.67z',
    ]);
  });

  it.each([
    [0, '2'],
    [3, '4'],
    [5, '6'],
    [9, '10'],
    [100, '100'],
    [101, '200'],
    [7_500, '8000'],
  ])('with at most %d has a scale up to %s', (highest, top) => {
    expect(scaleOf(chartOf([[highest, 0]]))).toEqual([top, String(Number(top) / 2), '0']);
  });

  it('leaves a gap in a line where there is no value, instead of showing zero', () => {
    const chart = chartOf([[100], [50], [null], [0]], {
      kind: 'line',
      top: 100,
      series: [{ label: 'Rate', tone: 'good' }],
    });
    expect(pathOf(chart, 'curve good')).toBe('M5 0L15 50M35 100');
  });

  it('shows a single failure among thousands, and cuts a line at the top of the scale', () => {
    expect(pathOf(chartOf([[0, 1]], { top: 5_000 }), 'bars bad')).toBe('M1 100v-1.2h8v1.2z');
    expect(pathOf(chartOf([[150]], { kind: 'line', top: 100 }), 'curve good')).toBe('M5 0');
    expect(scaleOf(chartOf([[10, 20]], { kind: 'line' }))[0]).toBe('20');
  });

  it('labels five times, counted from the newest, and keeps them within its edges', () => {
    const labels = chartOf(Array(11).fill([1])).match(/\w+">[\d:]+(?=<\/text>)/g);
    expect(labels).toEqual(['middle">12:02', 'middle">12:04', 'middle">12:06', 'middle">12:08', 'end">12:010']);
    expect(chartOf(Array(7).fill([1]))).toContain('"start">12:00<');
  });

  it('has its values as a table, newest first, and needs no inline style', () => {
    const chart = chartOf([
      [1, 2],
      [3, null],
    ]);
    const cells = /<tbody>.*<\/tbody>/s.exec(chart)![0].replaceAll(/<[^>]*>/g, ' ');
    expect(cells.trim().split(/\s+/)).toEqual(['12:01', '3', '–', '12:00', '1', '2']);
    expect(chart).not.toContain('style=');
  });
});
