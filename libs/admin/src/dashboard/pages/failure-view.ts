import { card, heading, html, type Html, type HtmlValue } from '../../../../pages/src';
import {
  type AttemptView,
  causeOf,
  type DeliveryDetail,
  errorInWords,
  type FailureGroup,
} from '../../../../operations/src';
import { hasHandlers } from '../../../../queue/src';
import { handlerHref, handlersPath, messageHref, messagesHref, conditionsToQuery, receiverHref } from '../view/links';
import { emptyState, form, link, livePart, type PageContent, type View } from '../view/view';
import { bidiIsolated, numberText } from '../view/text';
import { operationsView, refreshIntervalMs, type ShownOperation } from './operation-view';

/** The details of the error of an attempt or of a failure group. */
type ErrorDetails = Pick<FailureGroup, 'error' | 'statusCode' | 'message' | 'stack'> & {
  readonly errorClass?: string | null;
  readonly place?: string | null;
};

/** Returns the attempt that caused the delivery's last error, if that error was a thrown exception. */
export function lastThrowingAttempt({ attemptRows, lastError }: DeliveryDetail): AttemptView | undefined {
  const last = attemptRows.findLast(({ error }) => error === lastError);
  return last?.place === undefined ? undefined : last;
}

/** The display name of an error, such as `TypeError` or `TypeError (ECONNREFUSED)`. */
export function errorName({ error, errorClass }: ErrorDetails): string {
  if (!errorClass) return causeOf(error) === 'answer' ? `Answered ${error}` : errorInWords(error);
  return errorClass === error ? error : `${errorClass} (${error})`;
}

/**
 * Renders the name, message and status code of an error.
 *
 * @param isExample whether the status and the message are those of one among several deliveries
 */
function errorSummary(thrown: ErrorDetails, isExample: boolean): Html {
  const { message, statusCode } = thrown;
  const status = statusCode !== undefined && `status ${statusCode}`;
  const detail = message ? html`<bdi>${message}</bdi>${status && ` (${status})`}` : status;
  const name = html`<b>${errorName(thrown)}</b>`;
  return isExample && detail
    ? html`<p>${name}</p>
        <p><span class="dim">For example, the latest:</span> ${detail}</p>`
    : html`<p>${name}${detail && html`: ${detail}`}</p>`;
}

/** Renders an error with its source location and stack. `below` goes between the two. */
const errorView = (thrown: ErrorDetails, below: HtmlValue, isExample = false): Html =>
  html`<div class="thrown">
    ${errorSummary(thrown, isExample)}
    ${thrown.place && html`<p><code>${thrown.place}</code></p>`} ${below}
    ${
      thrown.stack &&
      html`<details>
        <summary>Stack</summary>
        <pre tabindex="0" role="group" aria-label="Stack">${thrown.stack}</pre>
      </details>`
    }
  </div>`;

/** The hint for errors whose message and stack were not stored. */
const detailsHint = html`The module option <code>errorDetails</code> keeps the message and the stack.`;

/** Renders the card with a delivery's last error, if its code threw one. */
export function errorCard(view: View, delivery: DeliveryDetail): Html | undefined {
  const thrown = lastThrowingAttempt(delivery);
  if (!thrown) return undefined;
  const sameErrorHref = messagesHref({ channel: delivery.channel, error: thrown.error, place: thrown.place });
  const hint = view.canSeePayload
    ? detailsHint
    : html`To see the message and the stack, you need the right to see payloads (<code>canSeePayload</code>), and the module option <code>errorDetails</code> must keep them.`;
  return card(
    {
      title: 'Error',
      beside: html`<a class="button slim" href="${view.root}${sameErrorHref}">All with this error</a>`,
    },
    errorView(thrown, thrown.message === undefined && html`<p class="dim">${hint}</p>`),
  );
}

/** Renders a link to the handler or receiver that a failure group belongs to. */
function ownerLink(view: View, { receiver, handler }: FailureGroup): Html {
  const { channel, name } = receiver;
  if (handler) return link(view, handlerHref({ channel, name: handler }), handler);
  return hasHandlers(channel)
    ? link(view, handlersPath, 'Several handlers')
    : link(view, receiverHref(receiver), bidiIsolated(name));
}

/** Renders one failure group with its error, its counts and a retry button. */
function failureGroupView(view: View, group: FailureGroup): Html {
  const { retrying, failed, capped, lastAt, deliveryId, conditions } = group;
  const counts = (
    [
      { count: retrying, status: 'pending', text: 'being retried' },
      { count: failed, status: 'failed', text: 'failed' },
    ] as const
  )
    .filter(({ count }) => count > 0)
    .map(({ count, status, text }) =>
      link(view, messagesHref({ ...conditions, status }), `${capped ? 'At least ' : ''}${numberText(count)} ${text}`),
    );
  const facts = [
    ownerLink(view, group),
    ...counts,
    link(view, messageHref(deliveryId), lastAt ? view.clock.sentence(['Last at ', lastAt]) : 'Newest'),
  ];
  const label = `Retry ${capped ? 'all' : numberText(retrying + failed)}`;
  return html`<li>
    ${errorView(group, html`<p class="about">${facts}</p>`, retrying + failed > 1)}
    ${form(view, 'retry-group', conditionsToQuery(conditions), html`<button class="slim">${label}</button>`)}
  </li>`;
}

export const failureGroupList = (view: View, groups: readonly FailureGroup[]): Html =>
  html`<ul class="rows failures">
    ${groups.map((group) => failureGroupView(view, group))}
  </ul>
  ${view.canSeePayload && lackErrorMessages(groups) && html`<footer><span>${detailsHint}</span></footer>`}`;

/** Whether there are groups with thrown errors, and none of them has a stored error message. */
function lackErrorMessages(groups: readonly FailureGroup[]): boolean {
  const thrown = groups.filter(({ place }) => place !== null);
  return thrown.length > 0 && thrown.every(({ message }) => message === undefined);
}

/** The data of the page "Failures". */
export interface FailuresFacts {
  readonly groups: readonly FailureGroup[];
  /** The name of the channel or receiver to which the page is limited. */
  readonly scope: string | undefined;
  /** Whether there are more, smaller failure groups than the page lists. */
  readonly hasMore: boolean;
  readonly operations: readonly ShownOperation[];
}

export function failuresPage(view: View, { groups, scope, hasMore, operations }: FailuresFacts): PageContent {
  const ofScope = scope === undefined ? '' : ` of ${scope}`;
  const list =
    groups.length > 0
      ? failureGroupList(view, groups)
      : emptyState('No failures', `No delivery${ofScope} has failed or is being retried.`);
  return {
    title: `Failures${ofScope}`,
    nav: 'failures',
    refresh: refreshIntervalMs(operations),
    main: html`${heading({
      title: bidiIsolated(`Failures${ofScope}`),
      details: [
        'Deliveries that have failed or are being retried, by error and the place where it was thrown.' +
          (view.hasOnlyHandlers ? '' : " Your application's own failures come first."),
      ],
    })}
    ${operationsView(view, operations)}
    ${livePart('failures', card({ isFlush: true }, list, hasMore && html`<footer>Smaller groups are on the pages of their handlers${!view.hasOnlyHandlers && ' and receivers'}.</footer>`))}`,
  };
}
