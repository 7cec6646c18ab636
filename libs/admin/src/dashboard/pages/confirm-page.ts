import { type DeliveryConditions, expiryWarning, type OperationPreview } from '../../../../operations/src';
import { card, heading, html, type Html, type HtmlValue, table } from '../../../../pages/src';
import { emailHandlersChannel } from '../../../../queue/src';
import {
  type BulkAction,
  conditionsToQuery,
  confirmHref,
  handlerHref,
  messagesHref,
  receiverHref,
} from '../view/links';
import { bidiIsolated, deliveriesText, numberText } from '../view/text';
import { form, link, type PageContent, type View } from '../view/view';
import { listsOnlyHandlers } from './list-actions';
import { probeExplanation, spreadChoices } from './situation-view';

/** The data of the page that confirms a bulk action. */
export interface ConfirmFacts {
  readonly kind: BulkAction;
  readonly conditions: DeliveryConditions;
  readonly preview: OperationPreview;
  /** Says that the action also cancels scheduled deliveries, if it does. */
  readonly scheduledWarning?: string | undefined;
}

/** Renders the confirmation page of a bulk action, which lists the handlers and channels that it will change. */
export function confirmPage(view: View, facts: ConfirmFacts): PageContent {
  const { kind, conditions, preview } = facts;
  const back = messagesHref(conditions);
  const isEmpty = preview.count === 0;
  const title = isEmpty ? `Nothing to ${kind}` : question(view, facts);
  const fields = { ...conditionsToQuery(conditions), kind, asOf: preview.asOf };
  const restartChoice =
    expiryWarning(preview) !== undefined &&
    html`<label class="check"><input type="checkbox" name="restartAgeBehind" value="true" checked /> Restart the age of the later deliveries</label>`;
  const backButton = html`<a class="button" href="${view.root}${back}">Back to the list</a>`;
  const buttons = html`<div class="buttons">${beginButtons(facts)}${backButton}</div>`;
  return {
    title,
    nav: 'messages',
    main: html`${heading({ above: link(view, back, 'Deliveries'), title })} ${groupsCard(view, facts)}
    ${card(
      {},
      html`<div class="preview">
        ${warnings(facts).map((warning) => html`<p class="notice warn">${warning}</p>`)}
        <p>${isEmpty ? 'No delivery matches that this action can change.' : consequences[kind]}</p>
        ${(!isEmpty && form({ ...view, here: back }, 'begin', fields, restartChoice, buttons)) || html`<div class="buttons">${backButton}</div>`}
      </div>`,
    )}`,
  };
}

/** What happens after the click, for each bulk action. */
const consequences: Readonly<Record<BulkAction, string>> = {
  cancel: 'The cancel starts after ten seconds. Until then, you can undo it.',
  retry: probeExplanation,
  send: probeExplanation,
};

function question(view: View, { kind, conditions, preview: { count, capped } }: ConfirmFacts): string {
  const deliveries = deliveriesText(count, capped);
  if (kind === 'send') return `${listsOnlyHandlers(view, conditions) ? 'Run' : 'Send'} ${deliveries} now?`;
  return `${kind === 'cancel' ? 'Cancel' : 'Retry'} ${deliveries}?`;
}

const beginButtons = ({ kind, preview: { count, capped } }: ConfirmFacts): HtmlValue =>
  kind === 'cancel'
    ? html`<button class="danger">Cancel ${deliveriesText(count, capped)}</button>`
    : spreadChoices.map(({ value, label }) => html`<button name="over" value="${value}">${label}</button>`);

/** Lists what the operator should know before the action begins. */
function warnings({ preview, scheduledWarning }: ConfirmFacts): string[] {
  const { count, capped, ordered, groups = [], warning } = preview;
  const groupedCount = groups.reduce((sum, group) => sum + group.count, 0);
  return [
    warning,
    (capped || groupedCount < count) &&
      'There are too many to list them all by handler and channel, so the action may change others too.',
    count > 0 && scheduledWarning,
    ordered > 0 &&
      `${numberText(ordered)} ${ordered === 1 ? 'has an ordering key' : 'have ordering keys'} and cannot be brought back later.`,
    expiryWarning(preview),
  ].filter((text) => typeof text === 'string');
}

/** Renders the table of handlers and channels. If there are several, each has a link that narrows the action to it. */
function groupsCard(view: View, { kind, conditions, preview: { groups = [] } }: ConfirmFacts): Html | false {
  if (groups.length === 0) return false;
  const canNarrow = groups.length > 1;
  const rows = groups.map(({ channel, handler, count }) => {
    const href = handler === null ? receiverHref({ channel, lane: null }) : handlerHref({ channel, name: handler });
    const handlerKind = channel === emailHandlersChannel ? 'Email handler' : 'Handler';
    const narrowed = { ...conditions, channel, ...(handler !== null && { handler }) };
    return {
      cells: [
        link(view, href, bidiIsolated(handler ?? channel)),
        handler === null ? 'Channel' : handlerKind,
        numberText(count),
        ...(canNarrow
          ? [html`<a class="button slim" href="${view.root}${confirmHref(kind, narrowed)}">Only these</a>`]
          : []),
      ],
    };
  });
  return card(
    { isFlush: true },
    table(
      'Deliveries by handler and channel',
      [
        { label: 'Name', kind: 'main' },
        { label: 'Kind' },
        { label: 'Deliveries', kind: 'number' },
        ...(canNarrow ? [{ label: 'Narrow the action', kind: 'control' } as const] : []),
      ],
      rows,
    ),
  );
}
