import type { HandlerView } from '../../../../operations/src';
import { html, type HtmlValue } from '../../../../pages/src';
import { isHold } from '../../../../queue/src';
import { askingAction, conditionsToQuery } from '../view/links';
import { form, menu, type View } from '../view/view';
import { channelText } from '../view/text';
import { handlerConditions } from './handler-table';
import { bulkExplanation, pauseMenu, spreadChoices } from './situation-view';

/** Renders the action buttons of a handler's page: run, retry, and pause or resume. */
export function handlerButtons(view: View, handler: HandlerView): HtmlValue[] {
  const { channel, name, schedule, pauses, retrying, failed } = handler;
  const blockingPause = pauses.find(({ reason }) => !isHold(reason));
  const pause = blockingPause ?? pauses[0];
  const bulkMenu = (kind: 'send' | 'retry', label: string, count: number): HtmlValue =>
    count > 0 &&
    !blockingPause &&
    menu(view, {
      label,
      action: askingAction('begin'),
      fields: {
        ...conditionsToQuery({
          ...handlerConditions(handler),
          ...(kind === 'send' ? { state: 'retrying' } : { status: 'failed' }),
        }),
        kind,
      },
      explanation: bulkExplanation(count),
      name: 'over',
      choices: spreadChoices,
    });
  return [
    schedule &&
      form(
        view,
        'run-now',
        { channel, handler: name },
        html`<button class="${!blockingPause && 'key'}">Run now</button>`,
      ),
    retrying > 0 &&
      !blockingPause &&
      form(view, 'send-now', { channel, lane: name }, html`<button class="${!schedule && 'key'}">Try one now</button>`),
    bulkMenu('send', 'Run retries now', retrying),
    bulkMenu('retry', 'Retry failed', failed),
    pause
      ? form(
          view,
          'resume',
          { channel: pause.channel, lane: pause.lane },
          html`<button class="${blockingPause && 'key'}">Resume${pause.lane === null && ` ${channelText(pause.channel)}`}</button>`,
        )
      : pauseMenu(view, channel, name, name),
  ];
}
