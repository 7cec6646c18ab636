import { Crawler, type FoundForm } from './crawler';
import type { Site, StaleOutcome } from './site';
import type { SitePage } from './site-page';
import { formOn, Visit } from './visit';

export interface FormsReport {
  /** The names of the forms that were found and sent. */
  readonly forms: string[];
  readonly faults: string[];
}

/**
 * Finds every form of a site, also those that appear only after another was sent, and tries each on fresh data:
 *
 * - Twice in a row, and twice at once. No answer reports a failure, and the state is that of sending it once.
 * - From a stale page, after another tab has sent the same form or another of that page. It doesn't revert the other
 *   tab's change, and it reports a failure only if it changes nothing and the other tab hasn't done the same.
 */
export async function checkForms(site: Site): Promise<FormsReport> {
  const crawler = new Crawler(site);
  await crawler.crawl(await Visit.begin(site));
  const faults: string[] = [];
  for (const found of crawler.forms) {
    const trials = new FormTrials(site, found, (fault) => faults.push(`${found.name}: ${fault}`));
    await trials.run(crawler);
  }
  return { forms: crawler.forms.map(({ name }) => name), faults };
}

/** What a form does when it is sent once. */
interface SingleEffect {
  readonly state: unknown;
  readonly changedPaths: readonly string[];
  /** The names of the forms that the other tab sends. */
  readonly rivals: readonly string[];
}

class FormTrials {
  constructor(
    private readonly site: Site,
    private readonly found: FoundForm,
    private readonly report: (fault: string) => void,
  ) {}

  async run(crawler: Crawler): Promise<void> {
    const effect = await this.sendTwiceInARow(crawler);
    if (!effect) return;
    await this.sendTwiceAtOnce(effect);
    for (const rival of effect.rivals) await this.sendStale(rival, effect);
  }

  private async sendTwiceInARow(crawler: Crawler): Promise<SingleEffect | undefined> {
    const { visit, page, form } = await this.reachForm();
    const before = await visit.state();
    const answer = await visit.send(form);
    if (this.reportFailure('sent once', answer)) return undefined;
    const steps = [...this.found.steps, { form: form.name }];
    await crawler.crawl(visit, { page: await visit.settled(answer, form), steps });
    const state = await visit.state();

    this.reportFailure('sent again', await visit.send(form));
    this.reportChanges('sent again, it changes', state, await visit.state());
    const rivals = page.forms.filter((each) => each.name === form.name || (this.site.isRival?.(each, form) ?? true));
    const changedPaths = changesBetween(masked(before), masked(state)).map(({ path }) => path);
    return { state, changedPaths, rivals: [...new Set(rivals.map(({ name }) => name))] };
  }

  private async sendTwiceAtOnce(effect: SingleEffect): Promise<void> {
    const { visit, form } = await this.reachForm();
    const answers = await Promise.all([visit.send(form), visit.send(form)]);
    for (const answer of answers) this.reportFailure('sent twice at once', answer);
    this.reportChanges('sent twice at once, it differs in', masked(effect.state), masked(await visit.state()));
  }

  private async sendStale(rivalName: string, effect: SingleEffect): Promise<void> {
    const { visit, form, again } = await this.reachForm();
    const original = await visit.state();
    const rival = (await again()).forms.find(({ name }) => name === rivalName) ?? form;
    await visit.send(rival, 'other');
    const before = await visit.state();
    const answer = await visit.send(form);
    const outcome: StaleOutcome = { form, rival, answer, before, after: await visit.state() };
    const trial = `sent after "${rival.name}" in another tab`;

    const isRepeat = rival.name === form.name && !this.site.isRightRefusal?.(outcome);
    const hasChanged = changesBetween(before, outcome.after).length > 0;
    if (isRepeat || hasChanged || answer.status >= 500) this.reportFailure(trial, answer);

    const lastingPaths = changesBetween(masked(original), masked(outcome.after)).map(({ path }) => path);
    const reverted = changesBetween(masked(original), masked(before))
      .map(({ path }) => path)
      .filter((path) => !lastingPaths.includes(path) && !effect.changedPaths.includes(path));
    if (reverted.length > 0) this.report(`${trial}, it reverts ${reverted.join(', ')}`);
    const harm = this.site.harmOf?.(outcome);
    if (harm !== undefined) this.report(`${trial}, ${harm}`);
  }

  private async reachForm() {
    const visit = await Visit.begin(this.site);
    const { page, again } = await visit.walk(this.found.steps);
    return { visit, page, again, form: formOn(page, this.found.name) };
  }

  private reportFailure(trial: string, answer: SitePage): boolean {
    const failure = this.site.failureOf ? this.site.failureOf(answer) : failureOf(answer);
    if (failure !== undefined) this.report(`${trial}, it reports: ${failure}`);
    return failure !== undefined;
  }

  private reportChanges(intro: string, from: unknown, to: unknown): void {
    const changes = changesBetween(from, to).map((change) => `${change.path} (${change.from} → ${change.to})`);
    if (changes.length > 0) this.report(`${intro} ${changes.join(', ')}`);
  }
}

/** Returns the failure that a page reports with its status, an alert or a red notice. */
export function failureOf({ status, alerts, text }: SitePage): string | undefined {
  return alerts[0] ?? (status >= 400 ? `${status} ${text.slice(0, 200)}` : undefined);
}

const uuidOrTime = /[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}|\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-]\d\d:\d\d)/g;

const masked = (state: unknown): unknown => JSON.parse(JSON.stringify(state).replaceAll(uuidOrTime, '#'));

function changesBetween(from: unknown, to: unknown): { path: string; from?: string; to?: string }[] {
  const before = new Map(leavesOf(from, 'state'));
  const after = new Map(leavesOf(to, 'state'));
  return [...new Set([...before.keys(), ...after.keys()])]
    .map((path) => ({ path, from: before.get(path), to: after.get(path) }))
    .filter((change) => change.from !== change.to);
}

function leavesOf(value: unknown, path: string): [path: string, json: string][] {
  if (typeof value !== 'object' || value === null) return [[path, JSON.stringify(value)]];
  return Object.entries(value).flatMap(([key, each]) => leavesOf(each, `${path}.${key}`));
}
