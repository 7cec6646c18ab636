import { type Html, html, type HtmlValue } from '../html';
import type { Tone } from './parts';

/** One line or one color of bars in a chart. */
export interface Series {
  readonly label: string;
  readonly tone: Tone;
  /** Whether its line is dashed, so that it differs from another by more than its color. */
  readonly isDashed?: boolean;
}

/** The values of a chart at one time. */
export interface Point {
  /** The time of the point, such as `14:20`. */
  readonly label: string;
  /** One value for each series. Null if there is none, such as a success rate without attempts. */
  readonly values: readonly (number | null)[];
  /** The address that a click on the point opens. */
  readonly href?: string;
  /** Whether its time is shaded. The chart's `shadeLabel` says why. */
  readonly isShaded?: boolean;
}

/** The data and texts from which a chart over time is drawn. */
export interface TimeChart {
  /** What is measured, and per which time, such as `Attempts per minute`. */
  readonly title: string;
  /** The whole period in a few words, such as `98.2% in the last day`. */
  readonly summary: string;
  /** Bars are stacked. All series share one scale, which starts at zero. */
  readonly kind: 'bars' | 'line';
  readonly series: readonly Series[];
  /** The points, oldest first and at equal distances. */
  readonly points: readonly Point[];
  /** Writes a value with its unit. */
  readonly format: (value: number) => string;
  /** The top of the scale, such as 100 for percentages. Default: a round number above the highest value. */
  readonly top?: number;
  /** What the legend calls the shaded times. */
  readonly shadeLabel?: string;
  /** The link that opens the values as a table, and the heading of its first column. Default: in English. */
  readonly texts?: { readonly table: string; readonly time: string };
}

/** The width of one point in SVG units. The drawing is stretched to its box, so the labels are outside it. */
const pointWidth = 10;

/** The height of the drawing in SVG units. */
const height = 100;

/**
 * Renders a chart over time with labelled axes, a legend and a table of its values. The chart needs no script and no
 * inline style.
 */
export function timeChart(chart: TimeChart): Html {
  const { title, summary, kind, series, points, format } = chart;
  const top = chart.top ?? roundTop(Math.max(0, ...points.map(({ values }) => pointHeight(kind, values))));
  const hasLinks = points.some(({ href }) => href !== undefined);
  const width = Math.max(1, points.length) * pointWidth;
  return html`<figure class="time-chart">
    <figcaption>
      <span><b>${title}</b> <span class="dim" data-summary="${summary}">${summary}</span></span>
      ${legend(chart)}
    </figcaption>
    <div class="plot" dir="ltr">
      <div class="scale" aria-hidden="true">${[top, top / 2, 0].map((value) => html`<span>${format(value)}</span>`)}</div>
      <svg
        class="drawing"
        role="${hasLinks ? 'group' : 'img'}"
        aria-label="${title}: ${summary}"
        viewBox="0 0 ${width} ${height}"
        preserveAspectRatio="none"
        ${hasLinks && html`data-chart`}
      >
        ${hasShadedGaps(chart) && drawGaps(points)}
        <path class="grid" d="${[0, height / 2, height].map((y) => `M0 ${y}H${width}`)}" />
        ${series.map((each, seriesIndex) => (kind === 'bars' ? drawBars : drawLine)(points, seriesIndex, each, top))}
        ${points.map((point, at) => drawHitArea(chart, point, at))}
      </svg>
      <svg class="times" aria-hidden="true">${drawTimeLabels(points)}</svg>
    </div>
    ${valueTable(chart)}
  </figure>`;
}

const hasShadedGaps = ({ points }: TimeChart): boolean => points.some(({ isShaded }) => isShaded);

/** Renders the legend of a chart that has several series, or shaded gaps. */
function legend(chart: TimeChart): HtmlValue {
  const named = chart.series.length > 1 ? chart.series : [];
  const entries = [
    ...named.map(({ label, tone }) => html`<span class="${tone}">${label}</span> `),
    ...(hasShadedGaps(chart) ? [html`<span class="gap">${chart.shadeLabel}</span>`] : []),
  ];
  return entries.length > 0 && html`<span class="legend">${entries}</span>`;
}

/** Draws the background of the shaded times. */
function drawGaps(points: readonly Point[]): Html {
  const shapes = points.map(
    ({ isShaded = false }, at) => isShaded && `M${at * pointWidth} 0h${pointWidth}v${height}h-${pointWidth}z`,
  );
  return html`<path class="gap" d="${shapes}" />`;
}

const sum = (values: Point['values']): number => values.reduce<number>((total, value) => total + (value ?? 0), 0);

/** The height that a point reaches: the sum of its values for stacked bars, or else the highest value. */
const pointHeight = (kind: TimeChart['kind'], values: Point['values']): number =>
  kind === 'bars' ? sum(values) : Math.max(0, ...values.map((value) => value ?? 0));

/** Returns the top of the scale: the next round number whose half is whole, for the label in the middle. */
function roundTop(highest: number): number {
  const unit = 10 ** Math.floor(Math.log10(Math.max(1, highest)));
  const tops = [1, 2, 3, 4, 6, 8, 10].map((factor) => factor * unit);
  return tops.find((top) => top >= highest && top % 2 === 0) ?? highest;
}

/** Rounds an SVG coordinate to two decimals, which keeps the markup small. */
const roundCoordinate = (value: number): number => Math.round(value * 100) / 100;

/** Draws the bars of one series, stacked on those of the series before it. */
function drawBars(points: readonly Point[], seriesIndex: number, { tone }: Series, top: number): Html {
  // Even a single failure among thousands is visible.
  const toHeight = (value: number | null | undefined): number => (value ? Math.max(1.2, (value / top) * height) : 0);
  const shapes = points.map(({ values }, at) => {
    const barHeight = toHeight(values[seriesIndex]);
    const heightBelow = sum(values.slice(0, seriesIndex).map(toHeight));
    return (
      barHeight > 0 &&
      `M${at * pointWidth + 1} ${roundCoordinate(height - heightBelow)}v${roundCoordinate(-barHeight)}h${pointWidth - 2}v${roundCoordinate(barHeight)}z`
    );
  });
  return html`<path class="bars ${tone}" d="${shapes}" />`;
}

/**
 * Draws one series as a line, with gaps where it has no value. Each value is also a dot, so that one between two gaps
 * is visible.
 */
function drawLine(points: readonly Point[], seriesIndex: number, { tone, isDashed }: Series, top: number): Html {
  const coordinates = points.map(({ values }, at) => {
    const value = values[seriesIndex] ?? null;
    return value === null
      ? null
      : `${at * pointWidth + pointWidth / 2} ${roundCoordinate(height - (Math.min(value, top) / top) * height)}`;
  });
  return html`<path class="curve ${tone}${isDashed && ' dashed'}" d="${coordinates.map((coordinate, at) => coordinate && `${coordinates[at - 1] ? 'L' : 'M'}${coordinate}`)}" />
    <path class="dots ${tone}" d="${coordinates.map((coordinate) => coordinate && `M${coordinate}h0`)}" />`;
}

const valueText = ({ format }: TimeChart, value: number | null | undefined): string =>
  value === null || value === undefined ? '–' : format(value);

/** Draws the transparent area over a point, which shows its values under the pointer and may be a link. */
function drawHitArea(chart: TimeChart, { label, values, href }: Point, at: number): Html {
  const text = `${label} · ${chart.series.map((each, seriesIndex) => `${each.label}: ${valueText(chart, values[seriesIndex])}`).join(' · ')}`;
  const area = html`<rect class="hit" x="${at * pointWidth}" width="${pointWidth}" height="${height}"><title>${text}</title></rect>`;
  return href === undefined ? area : html`<a href="${href}" aria-label="${text}">${area}</a>`;
}

/** Draws up to five time labels at equal distances, counted from the newest point. Narrow charts hide some. */
function drawTimeLabels(points: readonly Point[]): HtmlValue {
  const labelInterval = Math.max(1, Math.ceil((points.length - 1) / 5));
  return points.map(({ label }, at) => {
    const labelIndex = (points.length - 1 - at) / labelInterval;
    const share = ((at + 0.5) / points.length) * 100;
    const anchor = textAnchor(share);
    return (
      Number.isInteger(labelIndex) &&
      labelIndex < 5 &&
      html`<text class="${labelIndex % 2 === 1 ? 'minor' : labelIndex === 2 && label.length > 8 && 'long'}" x="${anchor === 'end' ? 100 : roundCoordinate(share)}%" y="16" text-anchor="${anchor}">${label}</text>`
    );
  });
}

/** Aligns a label of the time axis so that it stays inside the chart at both edges. */
function textAnchor(positionPercent: number): 'start' | 'middle' | 'end' {
  if (positionPercent > 95) return 'end';
  return positionPercent < 8 ? 'start' : 'middle';
}

/** Renders the values of a chart as a collapsed table, newest first. */
function valueTable(chart: TimeChart): Html {
  const { title, series, points, texts = { table: 'Show as a table', time: 'Time' } } = chart;
  const row = ({ label, values }: Point): Html =>
    html`<tr><th scope="row">${label}</th>${series.map((_, seriesIndex) => html`<td class="number">${valueText(chart, values[seriesIndex])}</td>`)}</tr>`;
  return html`<details>
    <summary>${texts.table}</summary>
    <div class="values" tabindex="0" role="group" aria-label="${title}">
      <table>
        <thead>
          <tr>
            <th scope="col">${texts.time}</th>
            ${series.map(({ label }) => html`<th scope="col" class="number">${label}</th>`)}
          </tr>
        </thead>
        <tbody>
          ${points.toReversed().map(row)}
        </tbody>
      </table>
    </div>
  </details>`;
}
