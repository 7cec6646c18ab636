import type { HandlerView } from '../../../../operations/src';
import { html, type HtmlValue } from '../../../../pages/src';
import { isHold } from '../../../../queue/src';
import { queryOf } from '../view/links';
import { form, menu, type View } from '../view/view';
import { channelText } from '../view/words';
import { deliveriesOf } from './handler-table';
import { oneFirstText, pauseMenu, spreads } from './situation-view';

/** Renders the action buttons of a handler's page: run, retry, and pause or resume. */
export function handlerButtons(view: View, handler: HandlerView): HtmlValue[] {
  const { channel, name, schedule, pauses, retrying, failed } = handler;
  const stop = pauses.find(({ reason }) => !isHold(reason));
  const pause = stop ?? pauses[0];
  const begin = (kind: 'send' | 'retry', label: string, count: number): HtmlValue =>
    count > 0 &&
    !stop &&
    menu(view, {
      label,
      action: 'begin',
      fields: {
        ...queryOf({ ...deliveriesOf(handler), ...(kind === 'send' ? { state: 'retrying' } : { status: 'failed' }) }),
        kind,
      },
      explanation: oneFirstText(count),
      name: 'over',
      choices: spreads,
    });
  return [
    schedule &&
      form(view, 'run-now', { channel, handler: name }, html`<button class="${!stop && 'key'}">Run now</button>`),
    retrying > 0 &&
      !stop &&
      form(view, 'send-now', { channel, lane: name }, html`<button class="${!schedule && 'key'}">Try one now</button>`),
    begin('send', 'Run retries now', retrying),
    begin('retry', 'Retry failed', failed),
    pause
      ? form(
          view,
          'resume',
          { channel: pause.channel, lane: pause.lane },
          html`<button class="${stop && 'key'}">Resume${pause.lane === null && ` ${channelText(pause.channel)}`}</button>`,
        )
      : pauseMenu(view, channel, name, name),
  ];
}
