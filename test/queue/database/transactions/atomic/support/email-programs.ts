// Programs that queue emails in transactions and savepoints which the application opens with its own client.
import { AsyncLocalStorage } from 'node:async_hooks';
import type { INestApplicationContext } from '@nestjs/common';
import fc from 'fast-check';
import { openTransaction } from '../../../../../../libs/queue/src';
import type { OpenClient } from '../../../../../support/clients/table';
import { sendMail } from './emails';

const statements = { quick: `SELECT ''`, slow: 'SELECT pg_sleep(0.02)::text', 'swallowed error': 'SELECT 1 / 0' };
type Mail = 'await mail' | 'void mail' | 'mail without tx';

/** A list is a savepoint, whose error the program catches. */
export type Step = Mail | keyof typeof statements | 'throw' | Step[];

const action = fc.constantFrom<Step>(
  ...(['await mail', 'void mail', 'void mail', 'void mail', 'mail without tx'] as const),
  ...(['quick', 'quick', 'slow', 'swallowed error', 'throw'] as const),
);

/**
 * Avoids a SAVEPOINT or RELEASE after a failed statement. PostgreSQL refuses those, and several clients then end
 * another level than the program has asked for.
 */
function withValidSavepoints(steps: Step[], isSavepoint: boolean): Step[] {
  const failure = steps.indexOf('swallowed error');
  if (failure < 0) return steps;
  const valid = steps.filter((step, index) => index < failure || !Array.isArray(step));
  return isSavepoint ? [...valid, 'throw'] : valid;
}

export function programs(maxDepth: number, depth = 0): fc.Arbitrary<Step[]> {
  const step = depth === maxDepth ? action : fc.oneof(action, action, action, programs(maxDepth, depth + 1));
  return fc.array(step, { minLength: 1, maxLength: 4 }).map((steps) => withValidSavepoints(steps, depth > 0));
}

/** What the application saw of one email. */
export interface MailCall {
  readonly kind: Mail;
  /** The program writes a note of this name just before the call, so PostgreSQL tells whether the email is due. */
  readonly name: string;
  /** Whether the program ends the transaction or savepoint right after the call. */
  readonly isLast: boolean;
  /** Whether a savepoint that began during the call was rolled back. */
  isOverlapped: boolean;
  outcome?: 'queued' | 'dropped' | 'rejected';
}

/** The transaction that the application's option `transaction` joins. */
export const current = new AsyncLocalStorage<unknown>();

/** Runs a program in a transaction, and waits for all its emails. */
export async function execute(app: INestApplicationContext, client: OpenClient, program: Step[]): Promise<MailCall[]> {
  const calls: MailCall[] = [];
  const emails: Promise<unknown>[] = [];

  function send(call: MailCall, tx: unknown): Promise<unknown> {
    const { kind, name } = call;
    const sent = kind === 'mail without tx' ? current.run(tx, () => sendMail(app, name)) : sendMail(app, name, tx);
    calls.push(call);
    return sent.then(
      ({ deliveries }) => (call.outcome = deliveries.length > 0 ? 'queued' : 'dropped'),
      () => (call.outcome = 'rejected'),
    );
  }

  async function run(steps: Step[], tx: any): Promise<void> {
    // TypeORM reports only the statements that go through its own `query`.
    const query = (text: string) => (tx.queryRunner ?? openTransaction(tx)).query(text, []).catch(() => undefined);
    for (const [index, step] of steps.entries()) {
      if (step === 'throw') throw new Error('thrown');
      if (Array.isArray(step)) {
        const running = calls.filter(({ outcome }) => !outcome);
        await client.nested!(tx, (inner) => run(step, inner)).catch(() => {
          for (const call of running) call.isOverlapped = true;
        });
      } else if (step in statements) {
        await query(statements[step as keyof typeof statements]);
      } else {
        const name = String(calls.length + 1);
        await query(`INSERT INTO notes VALUES ('${name}')`);
        const isLast = (steps[index + 1] ?? 'throw') === 'throw';
        emails.push(send({ kind: step as Mail, name, isLast, isOverlapped: false }, tx));
        if (step !== 'void mail') await emails.at(-1);
      }
    }
  }

  await client.transaction((tx) => run(program, tx)).catch(() => undefined);
  await Promise.all(emails);
  return calls;
}
