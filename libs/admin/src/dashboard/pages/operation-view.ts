import { html, type Html } from '../../../../pages/src';
import {
  causeOf,
  conditionNames,
  hasSucceeded,
  type Operation,
  resultsText,
  selectsHandlers,
} from '../../../../operations/src';
import type { Sentence } from '../view/clock';
import { messagesHref } from '../view/links';
import { form, livePart, type View } from '../view/view';
import { deliveriesText, numberText } from '../view/text';
import { conditionLabel, conditionValue } from './filter-form';

/** A bulk operation, with the name of the receiver that its conditions select. */
export type ShownOperation = Operation & { readonly receiverName?: string };

/** The verb forms that describe the progress of each kind of bulk operation. */
const progressVerbs = {
  retry: { now: 'Retrying', past: 'retried' },
  send: { past: 'queued' },
  cancel: { now: 'Cancelling', past: 'cancelled' },
  restore: { now: 'Bringing back', past: 'brought back' },
} as const;

/** Whether a bulk operation has not ended yet. */
export const isActive = ({ status }: Operation): boolean => ['starting', 'trying', 'running'].includes(status);

/** How often a page refreshes itself: more often while it shows the progress of a bulk operation. */
export const refreshIntervalMs = (operations: readonly Operation[]): number =>
  operations.some(isActive) ? 1_000 : 5_000;

/** Renders the progress of bulk operations, as a part of the page that refreshes itself. */
export const operationsView = (view: View, operations: readonly ShownOperation[]): Html =>
  livePart(
    'operations',
    operations.map((operation) => operationView(view, operation)),
  );

/** Renders the progress of a bulk operation, with the button that stops or reverses it. */
const operationView = (view: View, operation: ShownOperation): Html => {
  const { id, status, done, expected, canRestore, conditions } = operation;
  const stop = form(view, 'stop', { operation: id }, html`<button>${status === 'starting' ? 'Undo' : 'Stop'}</button>`);
  const restore = canRestore && form(view, 'restore', { operation: id }, html`<button>Bring them back</button>`);
  const button = isActive(operation) ? stop : restore;
  const endedTone = operation.gaveUp.length > 0 || operation.results?.failed ? 'warn' : 'plain';
  const tone = isActive(operation) ? 'info' : endedTone;
  return html`<div class="notice operation ${tone}" data-live="operation-${id}">
    <div>
      <p role="status">
        ${view.clock.sentence(operationProgressSentence(view, operation))}
        ${!isActive(operation) && html`<a href="${view.root}${messagesHref({ ...conditions, status: undefined, state: undefined })}">See what matches now</a>`}
      </p>
      <p><small>${selectionView(view, operation)}</small></p>
      ${
        status === 'running' &&
        html`<progress value="${done}" max="${Math.max(1, expected)}" aria-label="Progress">${done} of ${expected}</progress>`
      }
    </div>
    ${button}
  </div>`;
};

/** Names the deliveries that an operation has selected, such as `Channel: webhooks · Receiver: Acme`. */
function selectionView(view: View, { conditions, receiverName }: ShownOperation): Html[] {
  const given = conditionNames.filter((name) => conditions[name] !== undefined);
  const narrowing = given.filter((name) => name !== 'status' && name !== 'state');
  return (narrowing.length > 0 ? narrowing : given).map((name, nth) => {
    const label = name !== 'ids' && `${conditionLabel(view, name, conditions)}: `;
    return html`${nth > 0 && ' · '}${label}${conditionValue(view, name, conditions[name], receiverName)}`;
  });
}

/** Describes the progress or the result of a bulk operation in words. */
export function operationProgressSentence(view: View, operation: Operation): Sentence {
  const { kind, status, expected, ordered, done, skipped, endsAt, gaveUp, stoppedBy } = operation;
  const { starting, started, works } =
    selectsHandlers(operation.conditions) || view.hasOnlyHandlers
      ? { starting: 'Running', started: 'run', works: 'succeeds' }
      : { starting: 'Sending', started: 'sent', works: 'arrives' };
  const now = kind === 'send' ? starting : progressVerbs[kind].now;
  const past = kind === 'send' && (hasSucceeded(operation) || expected === 0) ? started : progressVerbs[kind].past;
  const results = ` ${resultsText(operation)}`.trimEnd();
  const all = deliveriesText(expected);
  if (status === 'starting') {
    const irreversibleWarning = `${numberText(ordered)} ${ordered === 1 ? 'has an ordering key' : 'have ordering keys'} and cannot be brought back later.`;
    return [
      `${all} will be cancelled at `,
      endsAt,
      `. Nothing has changed yet.${ordered > 0 ? ` ${irreversibleWarning}` : ''}`,
    ];
  }
  if (status === 'trying') return [`${now} ${all}: one goes first, to see whether it ${works}.`];
  if (status === 'running') return [`${now} ${all}: ${numberText(done)} so far, the last at about `, endsAt, '.'];
  if (kind === 'cancel' && status === 'stopped' && done === 0) return ['Undone. Nothing was cancelled.'];
  const left = Math.max(0, expected - done - skipped);
  const others = [
    left > 0 && `${numberText(left)} are as they were`,
    skipped > 0 && `${numberText(skipped)} had changed meanwhile`,
  ].filter((each) => each !== false);
  const rest = others.length > 0 ? `; ${others.join(', ')}` : '';
  if (status === 'done' && expected === 0) return [`Nothing was ${past}: no delivery could be.`];
  const [first, ...more] = gaveUp;
  const changed = `${deliveriesText(done)} ${past}${rest}.${results}`;
  if (!first) return [status === 'done' ? changed : `Stopped by ${stoppedBy ?? 'itself'}. ${changed}`];
  const names = `${first.name}${more.length > 0 ? ` and ${more.length} more` : ''}`;
  const cause = `${names} still ${failureText(first.error)}.`;
  const tried = `${numberText(done)} ${done === 1 ? 'was' : 'were'} tried${rest}.`;
  return [`${status === 'done' ? `${changed} ${cause}` : `Stopped: ${cause} ${tried}`} ${first.advice}`];
}

/** Describes an ongoing failure as a phrase that follows the receiver's name, such as `answers 503`. */
function failureText(error: string | null): string {
  if (error === null) return 'fails';
  return causeOf(error) === 'answer' ? `answers ${error}` : `fails (${error})`;
}
