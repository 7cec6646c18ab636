import { html, type Html, table } from '../../../../pages/src';
import { pendingText, type ReceiverHealth, type Situation } from '../../../../operations/src';
import { isHold, webhookErrors, webhooksChannel } from '../../../../queue/src';
import { dayMs, minuteMs } from '../../../../utils/src';
import { messagesHref, receiverConditions, receiverHref, waitingConditions } from '../view/links';
import { link, type View } from '../view/view';
import { breakableName, numberText } from '../view/text';
import { stateView } from './message-table';
import type { BadgeState } from './message-words';
import { severityLabel, situationTone } from './situation-view';

/** Returns the problems that the overview page reports about this receiver, worst first. */
export const receiverProblems = ({ channel, lane }: ReceiverHealth, situation: Situation): Situation[] =>
  [situation, ...situation.further].filter(({ receiver }) => receiver?.channel === channel && receiver.lane === lane);

/** Chooses the colour, label and reason of a receiver's status badge. */
export function receiverBadgeState(receiver: ReceiverHealth, situation: Situation): BadgeState {
  const { pauses, failingSince, lastError, lastSuccessAt, cause } = receiver;
  const problem = (kind: Situation['kind']): Situation | undefined =>
    receiverProblems(receiver, situation).find((each) => each.kind === kind);
  if (pauses.some(({ reason }) => !isHold(reason))) return { tone: 'plain', label: 'Paused', detail: [] };
  if (cause === 'disabled') return { tone: 'plain', label: 'Disabled', detail: [] };
  if (problem('not_sending')?.error === 'crashed') return { tone: 'bad', label: 'Crashes', detail: [] };
  const [worst] = receiverProblems(receiver, situation);
  const tone = worst && worst.severity !== 'note' ? situationTone(worst) : 'warn';
  if (worst?.harm === 'lost' && !worst.blocked) return { tone, label: 'Gave up', detail: [worst.error ?? ''] };
  const rejects = problem('receiver_rejects');
  if (rejects) {
    return { tone, label: 'Rejects some', detail: [[rejects.title, rejects.error].filter(Boolean).join(': ')] };
  }
  const stuck = problem('stuck') ?? problem('failed');
  if (stuck && !stuck.isOver) return { tone, label: 'Stuck', detail: [stuck.error ?? ''] };
  if (problem('not_sending')) return { tone: 'bad', label: 'Not running', detail: [] };
  if (failingSince && receiver.channel === webhooksChannel && lastError === webhookErrors.formatFailed) {
    return { tone: 'bad', label: 'Not sent', detail: ['your format fails since ', failingSince] };
  }
  if (failingSince) {
    return {
      tone: worst ? tone : unreportedFailureTone(situation.at.getTime() - failingSince.getTime()),
      label: 'Failing',
      detail: [lastError === null ? 'since ' : `${lastError} since `, failingSince],
    };
  }
  if (problem('obstacle')) return { tone, label: severityLabel(worst!), detail: [] };
  if (problem('behind')) return { tone, label: 'Behind', detail: [] };
  if (problem('answers_again')) return { tone, label: 'Answers again', detail: [] };
  return lastSuccessAt
    ? { tone: 'good', label: 'Accepting', detail: [] }
    : { tone: 'plain', label: 'No success yet', detail: [] };
}

/**
 * Returns the colour of a failing receiver that has no separate line in the overview. Like the first line, it asks for
 * no action in the first minute, or after a day, because few such receivers are repaired.
 */
function unreportedFailureTone(failingForMs: number): BadgeState['tone'] {
  if (failingForMs < minuteMs) return 'warn';
  return failingForMs < dayMs ? 'bad' : 'plain';
}

export function receiverTable(view: View, receivers: readonly ReceiverHealth[], situation: Situation): Html {
  const count = ({ channel, lane }: ReceiverHealth, status: 'pending' | 'failed', value: number): Html =>
    value === 0
      ? html`<span class="dim">0</span>`
      : link(
          view,
          messagesHref({
            ...(status === 'pending' ? waitingConditions : { status }),
            ...receiverConditions({ channel, lane }),
          }),
          (status === 'pending' ? pendingText : numberText)(value),
        );
  return table(
    'Receivers',
    [
      { label: 'Receiver', kind: 'main' },
      { label: 'Status', kind: 'status' },
      { label: 'Channel' },
      { label: 'Waiting', kind: 'number' },
      { label: 'Failed', kind: 'number' },
      { label: 'Last success', kind: 'number' },
    ],
    receivers.map((receiver) => ({
      cells: [
        link(view, receiverHref(receiver), breakableName(receiver.name)),
        stateView(view, receiverBadgeState(receiver, situation)),
        html`<span class="dim">${receiver.channel}</span>`,
        count(receiver, 'pending', receiver.waiting),
        count(receiver, 'failed', receiver.failed),
        html`<span class="dim">${receiver.lastSuccessAt ? view.clock.age(receiver.lastSuccessAt) : 'Never'}</span>`,
      ],
    })),
  );
}
