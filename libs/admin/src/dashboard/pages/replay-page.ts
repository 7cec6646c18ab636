import {
  type ListedHandler,
  previewText,
  type Replay,
  type ReplayPreview,
  type ReplayRequest,
  replayText,
} from '../../../../operations/src';
import { card, heading, html, type Html } from '../../../../pages/src';
import { handlerHref, handlersPath, replayHref } from '../view/links';
import { form, hiddenInputs, link, livePart, type PageContent, type View } from '../view/view';
import { bidiIsolated } from '../view/text';
import { refusalNotice } from './refusal-notice';
import { spreadChoices } from './situation-view';

/** A replay that has been previewed but not begun. */
interface PreviewedReplay {
  readonly request: ReplayRequest;
  readonly preview: ReplayPreview;
}

/** The data of a handler's replay page. */
export interface ReplayFacts {
  readonly handler: ListedHandler;
  readonly replays: readonly Replay[];
  /** The values of the replay form as it was filled in. */
  readonly values: Readonly<Record<string, string>>;
  readonly planned?: PreviewedReplay | undefined;
  readonly error?: { readonly path: string; readonly rule: string };
}

/** The labels of the form's text fields, by their names. */
const fieldLabels = new Map([
  ['from', 'Recorded from'],
  ['until', 'Recorded before'],
  ['subject', 'Subject'],
]);

const againLabel = 'Also events that the handler already got';

export const isRunning = ({ status }: Replay): boolean => status === 'running';

/** Renders the form for a replay, its preview, and the latest replays of the handler. */
export function replayPage(view: View, facts: ReplayFacts): PageContent {
  const { handler, replays, planned, error } = facts;
  const title = `Replay events for ${handler.name}`;
  // Each load of a preview counts the events, so forms don't return to it, and it isn't refreshed.
  const viewWithoutPreview = { ...view, here: replayHref(handler) };
  return {
    title,
    nav: handlersPath,
    refresh: !planned && !error && replays.some(isRunning) ? 1_000 : undefined,
    main: html`${heading({
      above: html`${link(view, handlersPath, 'Handlers')} / ${link(view, handlerHref(handler), handler.name)}`,
      title: bidiIsolated(title),
      details: ['Gives the handler stored events, oldest first. Leave the fields empty for all that it never got.'],
    })}
    ${error && refusalNotice(view, error, fieldLabels)}
    ${planned ? previewCard(viewWithoutPreview, planned) : replaysView(viewWithoutPreview, replays)} ${card({ title: 'Events' }, requestForm(view, facts))}`,
  };
}

/** Renders the form that selects the events to replay. */
function requestForm(view: View, { handler, values, error }: ReplayFacts): Html {
  const field = (name: string, label: string): Html => {
    const value = values[name] ?? '';
    // A `datetime-local` input would drop a value that it can't parse.
    const type = name !== 'subject' && /^$|^[\d-]{10}T[\d:]{5}$/.test(value) ? 'datetime-local' : 'text';
    const invalidAttributes = error?.path === name && html`aria-invalid="true" aria-describedby="refused"`;
    return html`<label>${label}<input type="${type}" name="${name}" value="${value}" autocomplete="off" ${invalidAttributes} /></label>`;
  };
  return html`<form class="replay" action="${view.root}replay">
    ${hiddenInputs({ handler: handler.name, channel: handler.channel })}
    ${[...fieldLabels].map(([name, label]) => field(name, label))}
    <label class="check"><input type="checkbox" name="again" value="true" ${values.again === 'true' && html`checked`} /> ${againLabel}</label>
    <button name="preview" value="true">Preview</button>
  </form>`;
}

/** Renders what a replay would do, with the buttons that start it. */
function previewCard(view: View, { request, preview }: PreviewedReplay): Html {
  const fields = { ...request, until: preview.until, again: String(request.again ?? false) };
  const inWordsOfForm = (text: string): string => view.clock.withLocalTimes(text).replace('"again"', `“${againLabel}”`);
  const buttons = spreadChoices
    .filter(({ value }) => value === '' || !preview.capped)
    .map(({ value, label }) => html`<button name="over" value="${value}">Replay ${label.toLowerCase()}</button>`);
  return card(
    { title: 'Preview' },
    html`<div class="preview">
      <p role="status">${previewText(preview)}</p>
      ${preview.warnings.map((warning) => html`<p class="notice warn">${inWordsOfForm(warning)}</p>`)}
      ${(preview.count > 0 || preview.capped) && form(view, 'begin-replay', fields, html`<div class="buttons">${buttons}</div>`)}
    </div>`,
  );
}

/** Renders the progress of replays, with the buttons that stop them. */
export const replaysView = (view: View, replays: readonly Replay[]): Html =>
  livePart(
    'replays',
    replays.map((replay) => replayView(view, replay)),
  );

/** Renders the notice with a replay's progress. */
function replayView(view: View, replay: Replay): Html {
  const { id, queued, expected, stalled, actor, startedAt } = replay;
  const statusTone = isRunning(replay) ? 'info' : 'plain';
  return html`<div class="notice operation ${stalled ? 'warn' : statusTone}" data-live="replay-${id}">
    <div>
      <p role="status">${view.clock.sentence([`${replayText(replay)} Started by ${actor} at `, startedAt, '.'])}</p>
      ${isRunning(replay) && html`<progress value="${queued}" max="${Math.max(1, expected)}" aria-label="Progress">${queued} of ${expected}</progress>`}
    </div>
    ${isRunning(replay) && form(view, 'stop-replay', { replay: id }, html`<button>Stop</button>`)}
  </div>`;
}
