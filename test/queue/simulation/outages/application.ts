// What a user would write for a plan. It uses only the public API, so that it also runs on a release.
import { type INestApplicationContext, Module, type Type } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { TypeOrmModule } from '@nestjs/typeorm';
import {
  DeliveriesModule,
  type Delivery,
  DeliveryChannel,
  deliveryEvent,
  DeliveryHandler,
  DeliveryRecorder,
  failed,
  retry,
  succeeded,
} from 'nest-deliveries';
import { EmailHandler, EmailModule, nodemailerTransport } from 'nest-deliveries/email';
import { groupOf, type OutagePlan } from './plan';

const events = ['a', 'b', 'c'].map((name) => deliveryEvent<number>(name));
const halfOf = (id: number): string => (id % 2 === 0 ? 'even' : 'odd');

/** Calls the receiver, and returns the status code if it refuses. */
type CallReceiver = (id: number) => Promise<number | undefined>;

export interface OutageApplication {
  readonly app: INestApplicationContext;
  record(ids: readonly number[]): Promise<unknown>;
}

function providersOf(plan: OutagePlan, call: CallReceiver): Type[] {
  const { kind = 'jobs', options, hasTenants, groups, hasKeys, retryAfterSeconds, waiting } = plan;
  const outcomeOf = (status: number | undefined) =>
    status === undefined ? succeeded() : retry(status, { retryAfter: retryAfterSeconds?.toString() });

  class Jobs {
    @DeliveryHandler(events[0]!, {
      name: 'jobs',
      ...(hasTenants && { tenant: halfOf }),
      ...(groups && { tenant: (id: number) => `tenant-${groupOf(id, plan)}` }),
      ...(hasKeys && { orderingKey: String }),
      ...options,
    })
    async run(id: number, { attempt }: { attempt: number }) {
      const status = await call(id);
      return status !== undefined && attempt >= (waiting?.lastAttempt ?? Infinity)
        ? failed('gave_up')
        : outcomeOf(status);
    }
  }
  if (kind === 'jobs') return [Jobs];

  @DeliveryChannel({ name: 'fax', maxAge: '1d' })
  class Fax {
    deliveries() {
      return [];
    }

    async send({ payload }: Delivery<number>) {
      return outcomeOf(await call(payload));
    }
  }
  if (kind !== 'emails') return [Fax];

  return events.map((event, index) => {
    class Emails {
      @EmailHandler(event, { name: `emails-${index}`, ...options })
      letter(id: number) {
        return { to: `reader${id}@${halfOf(id)}.example.com`, subject: String(id), text: '.' };
      }
    }
    return Emails;
  });
}

function emailModuleOf({ down }: OutagePlan, call: CallReceiver) {
  const domainIsDown = {
    code: 'EENVELOPE',
    command: 'RCPT TO',
    responseCode: 450,
    response: '450 4.1.2 Domain not found',
  };
  const throttle = {
    code: 'EMESSAGE',
    command: 'DATA',
    responseCode: 454,
    response: '454 Maximum sending rate exceeded',
  };
  const fault = down.some(({ only }) => only) ? domainIsDown : { code: 'ECONNREFUSED' };
  const sendMail = async ({ subject }: { subject: string }): Promise<object> => {
    const status = await call(Number(subject));
    if (status === undefined) return {};
    throw Object.assign(new Error('Refused.'), status === 429 ? throttle : fault);
  };
  const from = { name: 'Shop', address: 'shop@example.com' };
  return EmailModule.forRoot({ transport: nodemailerTransport({ sendMail }), from });
}

export async function startApplication(
  plan: OutagePlan,
  call: CallReceiver,
  connection: object,
  log: (line: unknown) => void,
): Promise<OutageApplication> {
  const { kind = 'jobs' } = plan;
  const providers = providersOf(plan, call);

  @Module({
    imports: [
      TypeOrmModule.forRoot({ type: 'postgres', ...connection, installExtensions: false }),
      DeliveriesModule.forRoot({ metrics: false, logAttempts: 'none', pollInterval: plan.pollIntervalMs }),
      ...(kind === 'emails' ? [emailModuleOf(plan, call)] : []),
    ],
    providers,
  })
  class AppModule {}

  const logger = { log: () => undefined, warn: log, error: log };
  const app = await NestFactory.createApplicationContext(AppModule, { abortOnError: false, logger });
  const recorder = app.get(DeliveryRecorder);

  function record(ids: readonly number[]): Promise<unknown> {
    if (kind === 'jobs') return recorder.emit(ids.map((id) => events[0]!(id)));
    if (kind === 'emails') return recorder.emit(ids.map((id) => events[id % events.length]!(id)));
    const drafts = ids.map((id) => ({
      destination: halfOf(id),
      payload: id,
      ...(kind === 'lane' && { lane: plan.groups ? `lane-${groupOf(id, plan)}` : 'acme' }),
      ...(plan.hasKeys && { orderingKey: String(id) }),
    }));
    return recorder.transaction((tx) => recorder.enqueue(tx, providers[0]!, drafts));
  }

  return { app, record };
}
