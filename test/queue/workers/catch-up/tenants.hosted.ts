// An application whose handler posts the jobs of tenants, one at a time. A version with a bug fails every job.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, deliveryEvent, DeliveryHandler, DeliveryRecorder, retry, succeeded } from 'nest-deliveries';
import type { Hosted } from '../../../support/releases/host.child';

export interface Job {
  readonly tenant: string;
  /** Whether it is scheduled for later, so that a test can give it a history first. */
  readonly isLater?: boolean;
}

const job = deliveryEvent<Job>('job');

export async function start([, connection, receiverUrl, version]: string[]) {
  class Handlers {
    @DeliveryHandler(job, {
      name: 'crm',
      concurrency: 1,
      tenant: ({ tenant }) => tenant,
      notBefore: ({ isLater }) => (isLater ? new Date(Date.now() + 3_600_000) : null),
      retry: { first: '1s', max: '30d' },
      maxAge: '31d',
    })
    async post({ tenant }: Job) {
      if (version === 'bug') return retry('bug');
      const response = await fetch(receiverUrl!, { method: 'POST', body: tenant });
      return response.ok ? succeeded() : retry(response.status);
    }
  }

  const imports = [DeliveriesModule.forRoot({ connection, migrate: false, metrics: false, logAttempts: 'none' })];
  const app = await (await Test.createTestingModule({ imports, providers: [Handlers] }).compile()).init();
  const answer = async (jobs: Job[]) => void (await app.get(DeliveryRecorder).emit(jobs.map((each) => job(each))));
  return { answer, stop: () => app.close() } satisfies Hosted;
}
