import { AttemptAbortedError, type Outcome } from 'nest-deliveries';
import { kindPattern, unnamedKind } from '../../../queue/src';
import type { ContractStage } from './contract-stage';

/** Checks that the channel sends exactly one message, and succeeds when the receiver accepts it. */
export async function succeeds(stage: ContractStage): Promise<void> {
  const { receiver } = stage.subject;
  receiver.accept();
  const before = receiver.received().length;
  const outcome = stage.outcome(await stage.send(await stage.delivery()));
  if (outcome.type !== 'succeeded') {
    stage.broken(`returned ${inWords(outcome)} for a message that the receiver accepted. Return succeeded().`);
  }
  const arrived = receiver.received().length - before;
  if (arrived !== 1) {
    stage.broken(`returned "succeeded", but ${arrived} messages arrived. Send one, and wait for the response.`);
  }
}

/** Checks that all attempts of a delivery send the same id, and that another delivery sends a different one. */
export async function sameId(stage: ContractStage): Promise<void> {
  const { receiver } = stage.subject;
  const before = receiver.received().length;
  const one = await stage.delivery();
  const other = await stage.delivery();
  receiver.failForNow();
  await stage.send(one, 1);
  receiver.accept();
  await stage.send(one, 2);
  await stage.send(other, 1);
  const ids = receiver.received().slice(before);
  const advice = 'Send delivery.id, or an id derived only from it.';
  if (ids.length !== 3) stage.broken(`sent ${ids.length} messages in 3 attempts.`);
  if (ids.includes('')) stage.broken(`sent a message without an id. ${advice}`);
  if (ids[0] !== ids[1]) {
    stage.broken(`sent another id on the second attempt, so receivers cannot detect duplicates. ${advice}`);
  }
  if (ids[1] === ids[2]) {
    stage.broken(`sent the same id for two deliveries, so the second one looks like a duplicate. ${advice}`);
  }
}

/** Checks that the channel asks for a retry when the receiver fails temporarily. */
export async function triesAgain(stage: ContractStage): Promise<void> {
  const outcome = await outcomeOf(stage, 'failForNow');
  if (outcome.type !== 'retry') {
    stage.broken(`returned ${inWords(outcome)} for a temporary failure. Return retry(kind), or throw.`);
  }
}

/** Checks that the channel fails the delivery when the receiver refuses it permanently. */
export async function givesUp(stage: ContractStage): Promise<void> {
  const outcome = await outcomeOf(stage, 'refuse');
  if (outcome.type !== 'failed') {
    stage.broken(`returned ${inWords(outcome)} for a permanent error. Return failed(kind).`);
  }
}

/** Checks that the channel reports failures by a status or error code, never by the receiver's text. */
export async function kindsOnly(stage: ContractStage): Promise<void> {
  for (const how of ['failForNow', 'refuse'] as const) {
    if (how === 'refuse' && !stage.subject.receiver.refuse) continue;
    const outcome = await outcomeOf(stage, how);
    const kind = reportedKind(outcome);
    if (typeof kind !== 'string' || !kindPattern.test(kind) || kind === unnamedKind) {
      stage.broken('returned free text as the kind of its outcome. Use a status code or an error code.');
    }
  }
}

/** Checks that a send waits for the response, ends when its signal aborts, and then asks for a retry. */
export async function heedsSignal(stage: ContractStage): Promise<void> {
  const { receiver } = stage.subject;
  receiver.hang();
  const before = receiver.received().length;
  const abort = new AbortController();
  const sending = stage.send(await stage.delivery(), 1, abort);
  const arrived = await Promise.race([stage.arrived(before, 1), sending.then(() => undefined)]);
  if (!arrived) stage.broken('returned before the receiver had responded. Wait for the response.');
  abort.abort(new AttemptAbortedError('timeout'));
  const outcome = stage.outcome(await sending);
  if (outcome.type !== 'retry') {
    stage.broken(
      `returned ${inWords(outcome)} for an aborted send, which may have arrived or not. Return retry(kind), or throw.`,
    );
  }
}

/** Checks that two concurrent sends arrive with different ids. */
export async function sideBySide(stage: ContractStage): Promise<void> {
  const { receiver } = stage.subject;
  const deliveries = [await stage.delivery(), await stage.delivery()];
  receiver.accept();
  const before = receiver.received().length;
  await Promise.all(deliveries.map((delivery) => stage.send(delivery)));
  const ids = new Set(receiver.received().slice(before));
  if (ids.size !== deliveries.length) {
    stage.broken('mixed up two concurrent sends. Keep the data of a send in local variables of send(), not in fields.');
  }
}

/** Checks that the channel's `send` doesn't modify the delivery that it gets. */
export async function leavesItAlone(stage: ContractStage): Promise<void> {
  stage.subject.receiver.accept();
  await stage.send(await stage.delivery());
  if (stage.changed) stage.broken('changed the delivery that was passed to send(). Copy it before you change it.');
}

/** Makes the receiver fail in the given way, sends a new delivery, and returns the channel's outcome. */
async function outcomeOf(stage: ContractStage, how: 'failForNow' | 'refuse'): Promise<Outcome> {
  stage.subject.receiver[how]?.();
  return stage.outcome(await stage.send(await stage.delivery()));
}

/** Returns the text that an outcome reports: its kind, the reason of a skip, or else its type. */
function reportedKind(outcome: Outcome): unknown {
  if ('kind' in outcome) return outcome.kind;
  return outcome.type === 'skipped' ? outcome.reason : outcome.type;
}

/** Returns the type of an outcome in quotes, for error messages. */
const inWords = (outcome: Outcome): string => `"${outcome.type}"`;
