import { card, html, type Html } from '../../libs/pages/src';
import { shopDocument } from './document';
import type { ReportTime } from './store-reports';
import { type StoreName, storeNames, tenantOf } from './stores';

export const reportsPath = '/shop/reports';

/** The visitor's time zone, since only browsers on this machine see the page. */
const localZone = Intl.DateTimeFormat().resolvedOptions().timeZone;

function nextReportText({ nextAt, timeZone }: ReportTime): string {
  const time = nextAt.toLocaleString('en-GB', { timeZone, dateStyle: 'long', timeStyle: 'short' });
  return `The next report is due on ${time}.`;
}

const storeCard = (name: StoreName, chosen: ReportTime | undefined): Html =>
  card(
    { title: name },
    html`<form class="stack" method="post" action="${reportsPath}/${tenantOf(name)}" aria-label="Report for ${name}">
      <p>${chosen ? nextReportText(chosen) : 'Its owner gets no report.'}</p>
      <label class="field">Time <input name="time" type="time" value="${chosen?.time ?? '08:00'}" required /></label>
      <label class="field">
        Time zone <input name="timeZone" list="zones" value="${chosen?.timeZone ?? localZone}" required />
      </label>
      <div class="buttons">
        <button class="key">Save</button>
        ${chosen && html`<button name="stop" value="true" formnovalidate>Stop</button>`}
      </div>
    </form>`,
  );

/** Renders the page on which the owners of stores choose when they get their daily report. */
export const reportsPage = (chosen: readonly ReportTime[]): string =>
  shopDocument({
    title: 'Reports',
    content: html`<h1>Daily reports for stores</h1>
      <p class="dim">
        Saving calls <code>recorder.schedule</code>. Choose the next minute and watch the mailbox, or run the schedule
        now in <a href="/admin/deliveries/schedules">the dashboard</a>.
      </p>
      <div class="columns">
        ${storeNames.map((name) =>
          storeCard(
            name,
            chosen.find(({ store }) => store === tenantOf(name)),
          ),
        )}
      </div>
      <datalist id="zones">
        ${Intl.supportedValuesOf('timeZone').map((zone) => html`<option value="${zone}"></option>`)}
      </datalist>`,
  });
