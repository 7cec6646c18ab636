import { type ServedPage, textOf } from '../../../support/operators/served-page';
import type { Moment, Request } from './crm';
import { type Incident, minuteMs } from './incident';

// Compares the page "Now" with the CRM's record.

const unitsMs: Readonly<Record<string, number>> = { ms: 1, s: 1_000, min: minuteMs, h: 60 * minuteMs };
const parseMs = (text: string): number => parseFloat(text) * unitsMs[text.split(' ')[1]!]!;

/** The steps of the delivery time, up to the longest that these incidents reach. */
const stepsMs =
  '10 ms,20 ms,50 ms,100 ms,200 ms,500 ms,1 s,2 s,5 s,10 s,30 s,1 min,2 min,3 min,5 min,10 min,15 min,30 min,1 h'
    .split(',')
    .map(parseMs);
/** Workers date their counts back by half of the time between two writes. */
const backdatedMs = 2_500;
/** A worker only estimates the database's clock. */
const clockErrorMs = 10;

/** The colour and label of each badge on a page. */
export const badges = ({ html }: ServedPage): string[] =>
  [...html.matchAll(/class="badge (\w+)"[^>]*>([^<]*)/g)].map(([, tone, label]) => `${tone} ${label}`);

/** The caption of a chart, its legend, and the rows of its table, oldest first. */
export function chartOf({ html }: ServedPage, title: string): { caption: string; legend: string; rows: string[][] } {
  const figure = html.match(/<figure.*?<\/figure>/gs)!.find((each) => each.includes(`<b>${title}</b>`));
  if (!figure) throw new Error(`The page has no chart "${title}"`);
  const rows = figure.match(/<tr><th scope="row">.*?<\/tr>/gs)!.map((row) => row.match(/<t[hd].*?<\/t[hd]>/gs)!);
  return {
    caption: textOf(/data-summary="([^"]*)"/.exec(figure)![1]!),
    legend: textOf(/<span class="legend">.*?<\/figcaption>/s.exec(figure)?.[0] ?? ''),
    rows: rows.map((cells) => cells.map(textOf)).toReversed(),
  };
}

/** The key figures at the top of a page, by their labels. */
export const counters = ({ html }: ServedPage): Record<string, number> =>
  Object.fromEntries(
    [...html.matchAll(/<dt>(\w+)<\/dt>\s*<dd[^>]*>(.*?)<\/dd>/gs)].map(([, label, value]) => [
      label,
      Number(textOf(value!)),
    ]),
  );

/** Returns the start of the minute that a page names, on the incident's clock. */
function minuteOf(incident: Incident, text: string): number {
  const [, hour, minute] = /(\d\d):(\d\d) UTC/.exec(text)!;
  const today = new Date().setUTCHours(Number(hour), Number(minute), 0, 0);
  return (today > Date.now() ? today - 24 * 60 * minuteMs : today) + incident.aheadMs;
}

function expectBetween(what: string, value: number, lowest: number, highest: number): void {
  expect({ [what]: value }).toEqual({ [what]: Math.min(Math.max(value, lowest), highest) });
}

/** Checks that a page names the minute in which something happened. */
export function expectMinute(incident: Incident, text: string, { earliest, latest }: Moment): void {
  expectBetween(text, minuteOf(incident, text), earliest - minuteMs - clockErrorMs, latest);
}

/** Splits requests into those that workers have surely counted in a minute, and all that they may have. */
function countedIn(requests: readonly Request[], from: number): { surely: Request[]; maybe: Request[] } {
  const until = from + minuteMs;
  return {
    surely: requests.filter(({ earliest, latest }) => earliest - backdatedMs >= from && latest < until),
    maybe: requests.filter(({ earliest, latest }) => earliest - backdatedMs < until && latest >= from),
  };
}

/** Checks that a shown time is the step that holds a percentile of how late the accepted requests were. */
function expectStep(incident: Incident, shown: string, accepted: readonly Request[], percents: [number, number]): void {
  const lateness = accepted.map(({ accountId, earliest, latest }) => {
    const created = incident.accounts.find((account) => account.accountId === accountId)!;
    return { least: earliest - created.latest - clockErrorMs, most: latest - created.earliest + clockErrorMs };
  });
  const step = (bound: 'least' | 'most', percent: number): number => {
    const sorted = lateness.map((each) => each[bound]).toSorted((a, b) => a - b);
    const ms = sorted[Math.max(0, Math.ceil((sorted.length * percent) / 100) - 1)]!;
    return stepsMs.find((stepMs) => stepMs >= ms)!;
  };
  expectBetween(
    'delivery time',
    parseMs(shown.replace('≤ ', '')),
    step('least', percents[0]),
    step('most', percents[1]),
  );
}

function expectTrueCounters(incident: Incident, page: ServedPage): void {
  const { crm } = incident;
  const has = (status: Request['status'], id: string): boolean =>
    crm.withStatus(status).some(({ accountId }) => accountId === id);
  const queued = incident.waiting().filter(({ accountId }) => !has('held', accountId));
  const retrying = queued.filter(({ accountId }) => has(503, accountId)).length;
  const states = { Running: crm.withStatus('held').length, Due: queued.length - retrying, Retrying: retrying };
  const [accepted, refused] = [crm.withStatus(204).length, crm.withStatus(503).length];
  expect(counters(page)).toEqual({ ...states, Scheduled: 0, Failed: 0, Succeeded: accepted });

  const inTable = [...page.html.matchAll(/aria-label="(\d+) (\w+) of crm"/g)].map(([, count, state]) => [state, count]);
  const nonZero = Object.entries(states).filter(([, count]) => count > 0);
  expect(inTable).toEqual(nonZero.map(([state, count]) => [state.toLowerCase(), String(count)]));
  const runs = refused > 0 ? ` ${refused} of ${accepted + refused} runs failed` : ` ${accepted} run`;
  expect(page.rows('Handlers')[0]).toContain(runs);
}

function expectTrueBacklog(incident: Incident, page: ServedPage): void {
  const { caption, legend, rows } = chartOf(page, 'Waiting deliveries');
  const waiting = incident.waiting().length;
  const accepted = incident.crm.withStatus(204);
  const line = rows.filter(([, value]) => value !== '–');
  expect(line.at(-1)![1]).toBe(String(waiting));
  for (const [time, value] of line.slice(0, -1)) {
    const from = minuteOf(incident, time!);
    const until = from + minuteMs;
    const before = (moments: readonly Moment[], bound: keyof Moment, at: number): number =>
      moments.filter((moment) => moment[bound] < at).length;
    const fewest = before(incident.accounts, 'latest', from) - before(accepted, 'earliest', until);
    const most = before(incident.accounts, 'earliest', until) - before(accepted, 'latest', from);
    expectBetween(`waiting at ${time}`, Number(value), fewest, most);
  }
  // The process has run since its first start.
  expect(legend).toBe('');

  expect(caption).toMatch(new RegExp(`^${waiting} now(, down from \\d+ around .*UTC)?$`));
  const [, peak, peakTime] = /down from (\d+) around (.*)/.exec(caption) ?? [];
  if (peak === undefined) return;
  const sincePeak = line.slice(line.findIndex(([time]) => time === peakTime)).map(([, value]) => Number(value));
  expect(sincePeak[0]).toBe(Number(peak));
  expect(sincePeak).toEqual(sincePeak.toSorted((a, b) => b - a));
}

function expectTrueDeliveryTimes(incident: Incident, page: ServedPage): void {
  const accepted = incident.crm.withStatus(204);
  const { caption, rows } = chartOf(page, 'Delivery time');
  for (const [time, median, p95] of rows) {
    const { surely, maybe } = countedIn(accepted, minuteOf(incident, time!));
    expectBetween(`points at ${time}`, median === '–' ? 0 : 1, Math.sign(surely.length), Math.sign(maybe.length));
    if (median === '–') continue;
    const isExact = surely.length === maybe.length;
    expectStep(incident, median!, maybe, isExact ? [50, 50] : [0, 100]);
    expectStep(incident, p95!, maybe, isExact ? [95, 95] : [0, 100]);
  }
  const words = /^Slowest successes around (.*): 95% within (.*?)(?:\. No success since (.*))?$/;
  const [, slowestTime, within, silentSince] = words.exec(caption)!;
  const attempts = chartOf(page, 'Attempts per minute').rows;
  const isFailing = attempts.findLast(([, ...counts]) => counts.some((count) => Number(count) > 0))![1] === '0';
  expect(silentSince !== undefined).toBe(isFailing);
  if (silentSince) {
    expect(accepted.filter(({ earliest }) => earliest > minuteOf(incident, silentSince) + minuteMs)).toEqual([]);
  }
  expect(rows.find(([time]) => time === slowestTime)![2]).toBe(`≤ ${within}`);
  expect(Math.max(...rows.map(([, , p95]) => (p95 === '–' ? 0 : parseMs(p95!.slice(2)))))).toBe(parseMs(within!));

  const [, half] = /half of them within ([\d.]+ \w+)/.exec(page.heading) ?? [];
  if (half !== undefined) expectStep(incident, half, accepted, [50, 50]);
}

function expectTrueAttempts(incident: Incident, page: ServedPage): void {
  const [accepted, refused] = [incident.crm.withStatus(204), incident.crm.withStatus(503)];
  const { caption, rows } = chartOf(page, 'Attempts per minute');
  expect(caption).toBe(`${accepted.length} succeeded, ${refused.length} failed`);
  for (const [time, ...values] of rows) {
    for (const [series, requests] of [accepted, refused, []].entries()) {
      const { surely, maybe } = countedIn(requests, minuteOf(incident, time!));
      expectBetween(`attempts at ${time}`, Number(values[series]), surely.length, maybe.length);
    }
  }
}

/** Opens "Now", compares its counters, table and charts with the CRM's record, and returns it for its sentences. */
export async function openTrueNow(incident: Incident): Promise<ServedPage> {
  const page = await incident.open('now');
  expectTrueCounters(incident, page);
  expectTrueBacklog(incident, page);
  expectTrueDeliveryTimes(incident, page);
  expectTrueAttempts(incident, page);
  return page;
}
