import { Injectable } from '@nestjs/common';
import {
  copyLostReason,
  DeliveryStateError,
  type DeliveryStatus,
  handlersChannel,
  hasHandlers,
  InvalidRequestError,
  isHold,
} from '../../../queue/src';
import {
  type DeliveryConditions,
  DeliveryFinder,
  DeliveryOperations,
  expiryWarning,
  handlerOf,
  operationKinds,
  read,
  ReceiverNames,
  type SendNowTarget,
  type SentNow,
  triedReceivers,
  wasFiltered,
} from '../../../operations/src';
import { milliseconds } from '../../../options/src';
import type { DashboardResponse } from './answer';
import { readReplayRequest } from './handler-pages';
import { findPause, pausedName } from './pauses';
import { whyEndpointRefuses } from './pages/endpoint-state';
import { failedAttemptPhrase } from './pages/message-words';
import { pauseDurationChoices, spreadChoices } from './pages/situation-view';
import { readConditions, readSingleValue } from './read-conditions';
import { planRunAgain } from './run-again';
import { StaleForms } from './stale-forms';
import type { Sentence } from './view/clock';
import { type BulkAction, confirmHref } from './view/links';
import type { Notice, View } from './view/view';
import { numberText } from './view/text';

/** Performs the action of a submitted form. Returns the notice for the next page, or the page that must confirm it. */
type FormHandler = (
  form: URLSearchParams,
  actor: string,
  view: View,
  query: URLSearchParams,
) => Promise<Notice | { goTo: string } | undefined>;

/** Performs the actions of the dashboard's forms, such as retry, cancel and pause. */
@Injectable()
export class DashboardActions {
  constructor(
    private readonly operations: DeliveryOperations,
    private readonly finder: DeliveryFinder,
    private readonly names: ReceiverNames,
    private readonly stale: StaleForms,
  ) {}

  /**
   * Performs a form's action, and redirects to the page that had the form.
   *
   * @param action the last segment of the form's URL
   */
  async run(
    action: string,
    form: URLSearchParams,
    actor: string,
    view: View,
    query: URLSearchParams,
  ): Promise<DashboardResponse> {
    const handleForm = Object.hasOwn(this.formHandlers, action) ? this.formHandlers[action] : undefined;
    if (!handleForm) {
      throw new InvalidRequestError('the address', `must end in one of ${Object.keys(this.formHandlers).join(', ')}`);
    }
    const result = await handleForm(form, actor, view, query).catch(stateErrorToNotice);
    return result && 'goTo' in result ? result : { goTo: view.here, notice: result };
  }

  /** The handler of each form, by the last segment of its URL. */
  private readonly formHandlers: Readonly<Record<string, FormHandler>> = {
    'send-now': async (form, actor) => {
      const id = readSingleValue(form, 'id');
      if (id !== '') return this.describeSendResult('The receiver', await this.operations.sendNow({ id }, { actor }));
      const target = readTarget(form);
      if (target.lane !== undefined) return this.sendNextToReceiver(target, actor);
      const all = await this.operations.receivers({ channel: target.channel, failing: true, limit: 1_000 });
      const failing = triedReceivers(all);
      if (failing.length > 1) return this.sendOneToEach(failing, actor);
      // Without a lane, `sendNow` would overlook the messages that wait in lanes.
      const others = failing.length > 0 ? failing : await this.operations.receivers({ channel: target.channel });
      return this.sendNextToReceiver(others.find(({ waiting }) => waiting > 0) ?? target, actor);
    },
    begin: async (form, actor, view, query) => {
      const kind = read.choice(readSingleValue(form, 'kind'), 'kind', operationKinds);
      const conditions = readConditions(form, view, ['kind', 'asOf', 'over', 'restartAgeBehind']);
      const over = readOfferedDuration(form, 'over', spreadChoices);
      const countedAt = readSingleValue(form, 'asOf');
      const asOf = countedAt === '' ? await this.stale.servedAt(view) : read.time(countedAt, 'asOf');
      // Menus retry without the confirmation page, which offers `restartAgeBehind`. A script can't answer that page.
      const isUnconfirmedRetry = kind === 'retry' && query.has('mayAsk');
      if (isUnconfirmedRetry && expiryWarning(await this.finder.countBehind(kind, conditions))) {
        return { goTo: confirmHref(kind, conditions) };
      }
      const paused = kind === 'cancel' ? undefined : await this.warnIfAnyIsPaused(conditions);
      const { warning } = await this.operations.begin(kind, conditions, {
        actor,
        restartAgeBehind: readRestartAgeBehind(form),
        ...(over !== '' && { over }),
        ...(asOf && { asOf }),
      });
      return warning === undefined ? paused : { tone: 'warn', text: [warning] };
    },
    'retry-group': async (form, actor, view) => {
      const conditions = readConditions(form, view);
      const servedAt = await this.stale.servedAt(view);
      const sendAsOf = await this.changeableAsOf('send', conditions, servedAt);
      const retryAsOf = await this.changeableAsOf('retry', conditions, servedAt);
      if (!sendAsOf && !retryAsOf) return { tone: 'plain', text: ['Nothing of this group is left to retry.'] };
      if (sendAsOf) await this.operations.begin('send', conditions, { actor, asOf: sendAsOf });
      if (retryAsOf) {
        await this.operations.begin('retry', conditions, { actor, asOf: retryAsOf, restartAgeBehind: true });
      }
      return this.warnIfAnyIsPaused(conditions);
    },
    selected: async (form, actor, view, query) => {
      const ids = form.getAll('id').map((id) => read.id(id, 'id'));
      if (ids.length === 0) return { tone: 'bad', text: ['Nothing was done: no delivery was selected.'] };
      const receiver = new URLSearchParams([...form].filter(([name]) => name !== 'id' && name !== 'act'));
      const conditions = { ...readConditions(receiver, view), ids };
      const isCancel = readSingleValue(form, 'act') === 'cancel';
      // A ticked row is cancelled in whatever state it is by now, but one that was cancelled since doesn't come back.
      const servedAt = isCancel ? undefined : await this.stale.servedAt(view);
      let hasChangeable = false;
      let confirmation: string | undefined;
      for (const kind of isCancel ? (['cancel'] as const) : (['retry', 'send'] as const)) {
        const asOf = await this.changeableAsOf(kind, conditions, servedAt);
        if (!asOf) continue;
        hasChangeable = true;
        const mayAsk = kind !== 'send' && query.has('mayAsk');
        if (mayAsk && expiryWarning(await this.finder.countBehind(kind, conditions))) {
          confirmation = confirmHref(kind, conditions);
        } else await this.operations.begin(kind, conditions, { actor, asOf });
      }
      if (confirmation !== undefined) return { goTo: confirmation };
      if (hasChangeable) return isCancel ? undefined : this.warnIfAnyIsPaused(conditions);
      return { tone: 'warn', text: ['Nothing was done: these deliveries have ended, or are scheduled for later.'] };
    },
    'run-now': async (form, actor, view) => {
      const channel = readSingleValue(form, 'channel') || undefined;
      const handler = readSingleValue(form, 'handler');
      const earlier = await this.stale.findExtraRun(view, handler);
      if (earlier) return earlier;
      const run = await this.operations.runNow(handler, { actor, channel });
      const paused = await this.warnIfPaused('Queued an extra run', { channel: run.channel, lane: run.handler });
      if (paused) return paused;
      const { warning } = run;
      return {
        tone: warning ? 'warn' : 'good',
        text: [`Queued an extra run. ${warning ?? 'The schedule stays as it is.'}`],
      };
    },
    'run-schedule': async (form, actor, view) => {
      const target = { event: readSingleValue(form, 'event'), key: readSingleValue(form, 'key') };
      const earlier = await this.stale.findExtraTick(view, target);
      if (earlier) return earlier;
      const { warning } = await this.operations.runEventSchedule(target, { actor });
      return {
        tone: warning ? 'warn' : 'good',
        text: [`Queued an extra tick. ${warning ?? 'The schedule stays as it is.'}`],
      };
    },
    unschedule: async (form, actor, view) => {
      const target = { event: readSingleValue(form, 'event'), key: readSingleValue(form, 'key') };
      const earlier = await this.stale.findScheduleRemoval(view, target);
      if (earlier) return earlier;
      await this.operations.removeEventSchedule(target, { actor });
      return { tone: 'good', text: ['Removed the schedule. A tick that was recorded before still runs.'] };
    },
    stop: async (form, actor) => {
      await this.operations.stop(readSingleValue(form, 'operation'), { actor });
      return undefined;
    },
    restore: async (form, actor) => {
      await this.operations.restore(readSingleValue(form, 'operation'), { actor });
      return undefined;
    },
    'begin-replay': async (form, actor, view) => {
      const over = readOfferedDuration(form, 'over', spreadChoices);
      const request = readReplayRequest(form, view, 'over');
      const earlier = await this.stale.findReplay(view, request.handler);
      if (earlier) return earlier;
      await this.operations.replay(request, { actor, ...(over !== '' && { over }) });
      return undefined;
    },
    'run-again': async (form, actor, view) => {
      const plan = await planRunAgain(this.operations, readSingleValue(form, 'id'));
      const earlier = await this.stale.findRunAgain(view, plan.delivery, plan.handler);
      if (earlier) return earlier;
      if (plan.refusal !== undefined) return { tone: 'bad', text: [`Nothing was changed. ${plan.refusal}`] };
      await this.operations.replay(plan.request, { actor });
      const queued: Notice = { tone: 'good', text: [`${plan.handler} runs again for this event, as a new delivery.`] };
      return (await this.warnIfPaused('Queued again', plan.delivery)) ?? queued;
    },
    'stop-replay': async (form, actor) => {
      await this.operations.stopReplay(readSingleValue(form, 'replay'), { actor });
      return undefined;
    },
    retry: async (form, actor, view) => {
      const id = readSingleValue(form, 'id');
      const delivery = await this.operations.show(id);
      const cancel = await this.stale.findCancel(view, delivery);
      if (cancel) return cancel;
      const refusal = whyEndpointRefuses(await this.names.readState(delivery));
      if (refusal) return { tone: 'bad', text: [`Nothing was changed. ${refusal}`] };
      // The later deliveries of its ordering key waited only for this one, so their age restarts as well.
      await this.operations.retry(id, { actor, restartAgeBehind: delivery.orderingKey !== null });
      const queued: Notice = wasFiltered(delivery)
        ? { tone: 'plain', text: ['Queued again. It is only sent if the filter now lets it pass.'] }
        : { tone: 'good', text: ['Queued for another attempt.'] };
      return (await this.warnIfPaused('Queued again', delivery)) ?? queued;
    },
    cancel: async (form, actor) => {
      const restartAgeBehind = readRestartAgeBehind(form);
      const { wasInFlight } = await this.operations.cancel(readSingleValue(form, 'id'), { actor, restartAgeBehind });
      if (!wasInFlight) return undefined;
      const { channel } = await this.operations.show(readSingleValue(form, 'id'));
      const was = channel === handlersChannel ? 'running, and was told to stop' : 'being sent and may have arrived';
      return { tone: 'plain', text: [`Cancelled. It was ${was}.`] };
    },
    pause: async (form, actor, view) => {
      const length = readOfferedDuration(form, 'for', pauseDurationChoices);
      const target = readTarget(form);
      const earlier = await this.stale.findPause(view, target);
      if (earlier) return earlier;
      const { until, warning } = await this.operations.pause(target, {
        actor,
        ...(length !== '' && { for: length }),
      });
      if (warning !== undefined) return { tone: 'warn', text: [warning] };
      const text: Sentence = until ? ['Paused until ', until, '.'] : ['Paused.'];
      return { tone: 'good', text: [...text, ' Deliveries are kept and wait.'] };
    },
    resume: async (form, actor, view) => {
      const target = readTarget(form);
      const newPause = await this.stale.findPause(view, target);
      if (newPause) return newPause;
      const [endedPause] = await this.operations.resume(target, { actor });
      if (!endedPause) {
        const ended = 'The pause had already ended';
        return (await this.warnIfPaused(ended, target)) ?? { tone: 'plain', text: [`${ended}.`] };
      }
      return (await this.warnIfPaused('Resumed', endedPause)) ?? { tone: 'good', text: ['Resumed.'] };
    },
  };

  /**
   * Returns the `asOf` that limits an operation to what it could already change when the page was served. Returns
   * undefined if nothing of that is left.
   */
  private async changeableAsOf(
    kind: BulkAction,
    conditions: DeliveryConditions,
    servedAt: Date | undefined,
  ): Promise<Date | undefined> {
    const { exists, asOf } = await this.finder.checkChangeable(conditions, { kind, asOf: servedAt ?? 'infinity' });
    return exists ? (servedAt ?? asOf) : undefined;
  }

  /** Sends the next waiting delivery of one receiver now, and returns a notice with the outcome. */
  private async sendNextToReceiver(target: { channel: string; lane?: string | null }, actor: string): Promise<Notice> {
    const { channel, lane } = target;
    const given = lane === null || lane === undefined ? { channel } : { channel, lane };
    const [{ name }, sent] = await Promise.all([
      this.operations.receiver(given),
      this.operations.sendNow(given, { actor }),
    ]);
    return this.describeSendResult(name, sent);
  }

  /** Describes the outcome of an immediate attempt to the receiver `name`. */
  private async describeSendResult(name: string, { id, outcome, error, nextAttemptAt }: SentNow): Promise<Notice> {
    if (outcome === 'nothing') return { tone: 'plain', text: ['Nothing waits to be sent.'] };
    if (outcome === 'waiting') {
      return { tone: 'plain', text: ['No result within 3 seconds. The attempt is queued or still running.'] };
    }
    const delivery = await this.operations.show(id!);
    if (wasFiltered(delivery)) return { tone: 'plain', text: ['The delivery was filtered, so nothing was sent.'] };
    const handler = handlerOf(delivery);
    if (outcome === 'failed') {
      const next: Sentence = nextAttemptAt ? [' This delivery will be retried at ', nextAttemptAt, '.'] : [];
      return {
        tone: 'bad',
        text: [handler ? `${handler} failed with ${error}.` : `${name} ${failedAttemptPhrase(error)}.`, ...next],
      };
    }
    // A delivery also succeeds if its channel skips it.
    const { lastError } = delivery;
    if (lastError === copyLostReason) return { tone: 'plain', text: ['The email was sent, but a copy was lost.'] };
    return lastError === null
      ? { tone: 'good', text: [handler ? `${handler} succeeded.` : `${name} accepted the delivery.`] }
      : { tone: 'plain', text: [`${handler ?? 'The channel'} skipped the delivery: ${lastError}.`] };
  }

  /**
   * Returns a warning if a pause still keeps the deliveries of this channel and lane from being sent.
   *
   * @param done the start of the warning, such as `Resumed`
   */
  private async warnIfPaused(
    done: string,
    { channel, lane }: { channel: string; lane?: string | null },
  ): Promise<Notice | undefined> {
    const pause = findPause(await this.operations.pauses(), channel, lane);
    if (!pause) return undefined;
    const verb = hasHandlers(channel) ? 'runs' : 'is sent';
    const laneName = hasHandlers(channel) ? String(lane) : 'the receiver';
    return { tone: 'warn', text: [`${done}, but nothing ${verb} while ${pausedName(pause, laneName)} is paused.`] };
  }

  /** Returns a warning if a pause stops one of the newest deliveries that a bulk action selects. */
  private async warnIfAnyIsPaused(conditions: DeliveryConditions): Promise<Notice | undefined> {
    const pauses = (await this.operations.pauses()).filter(({ reason }) => !isHold(reason));
    if (pauses.length === 0) return undefined;
    const { deliveries, next } = await this.operations.list(conditions);
    const unfinished = deliveries.filter(({ status }) => status !== 'succeeded');
    const stopping = unfinished.map((each) => findPause(pauses, each.channel, each.handler ?? each.lane));
    const at = stopping.findIndex(Boolean);
    if (at < 0) return undefined;
    const { channel, handler, receiverName } = unfinished[at]!;
    const stopsAll = next === undefined && stopping.every((pause) => pause === stopping[at]);
    const nothingHappens = hasHandlers(channel) ? 'nothing runs' : 'nothing is sent';
    const name = pausedName(stopping[at]!, handler ?? receiverName ?? 'the receiver');
    return {
      tone: 'warn',
      text: [`Queued, but ${stopsAll ? nothingHappens : 'some deliveries wait'} while ${name} is paused.`],
    };
  }

  /** Sends one waiting delivery to each of these failing receivers, and reports how many succeeded. */
  private async sendOneToEach(
    receivers: readonly { channel: string; lane: string | null }[],
    actor: string,
  ): Promise<Notice> {
    const all = await Promise.all(
      receivers.map(({ channel, lane }) => {
        const target: SendNowTarget = lane === null ? { channel } : { channel, lane };
        return this.operations.sendNow(target, { actor }).catch((error: unknown) => {
          // A receiver that is paused, for example, must not hide the outcomes of the others.
          if (error instanceof DeliveryStateError) return undefined;
          throw error;
        });
      }),
    );
    const sent = all.filter((each) => each !== undefined && each.outcome !== 'nothing');
    if (sent.length === 0) return { tone: 'plain', text: ['Nothing waits to be sent.'] };
    const [first] = receivers;
    const phrase = first && hasHandlers(first.channel) ? 'handlers succeed' : 'receivers answer';
    const successCount = sent.filter((each) => each?.outcome === 'succeeded').length;
    return {
      tone: successCount > 0 ? 'good' : 'bad',
      text: [`${numberText(successCount)} of ${numberText(sent.length)} ${phrase} again.`],
    };
  }
}

/**
 * Turns a `DeliveryStateError` into a notice, and rethrows other errors. The usual cause is that a second click or
 * another operator was faster, and the page then shows the current state.
 */
function stateErrorToNotice(error: unknown): Notice {
  if (!(error instanceof DeliveryStateError)) throw error;
  const done = alreadyDoneTexts[error.operation][error.status];
  return done === undefined
    ? { tone: 'bad', text: [`Nothing was changed. The delivery’s status is “${error.status}”. ${error.reason}`] }
    : { tone: 'plain', text: [`Nothing was changed. The delivery ${done}.`] };
}

/** The statuses in which an action has nothing left to do, so that its refusal is no failure. */
const alreadyDoneTexts: Record<DeliveryStateError['operation'], Partial<Record<DeliveryStatus, string>>> = {
  retry: { pending: 'is already queued again', succeeded: 'has already succeeded' },
  send: { succeeded: 'has already succeeded', failed: 'has been tried meanwhile, and has failed' },
  cancel: { cancelled: 'is already cancelled' },
};

/** Reads a form field that must equal one of the offered durations, in any spelling. An empty value means none. */
function readOfferedDuration<T extends string>(
  form: URLSearchParams,
  name: string,
  offered: readonly { readonly value: T }[],
): T {
  const values = offered.map(({ value }) => value);
  const given = readSingleValue(form, name);
  const ms = milliseconds(given);
  return values.find((value) => ms !== undefined && milliseconds(value) === ms) ?? read.choice(given, name, values);
}

/** Reads whether the operator has chosen to restart the age of later deliveries. An empty value means no. */
const readRestartAgeBehind = (form: URLSearchParams): boolean =>
  read.flag(readSingleValue(form, 'restartAgeBehind') || false, 'restartAgeBehind');

/** Reads the channel, and the lane if there is one, that a form acts on. */
function readTarget(form: URLSearchParams): { channel: string; lane?: string } {
  const lane = readSingleValue(form, 'lane');
  return { channel: readSingleValue(form, 'channel'), ...(lane === '' ? {} : { lane }) };
}
