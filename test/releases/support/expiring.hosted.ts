// An application that queues emails.
import { Test } from '@nestjs/testing';
import { DeliveriesModule } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import type { Hosted } from '../../support/releases/host.child';

export async function start([, connection, encryptionKeys, workers]: string[]) {
  const subjects: string[] = [];
  const transport = nodemailerTransport({ sendMail: async ({ subject }) => (subjects.push(subject), {}) });
  const onlyRecords = { workers: 0, cleanUpInterval: false, metrics: false } as const;
  const imports = [
    DeliveriesModule.forRoot({ connection, pollInterval: 50, migrate: false, ...(workers === '0' && onlyRecords) }),
    EmailModule.forRoot({ encryptionKeys, transport, from: { name: 'Shop', address: 'hello@shop.example' } }),
  ];
  const app = await (await Test.createTestingModule({ imports }).compile()).init();

  /** Queues an email, and returns the error of that call, or null. Or returns the subjects that this process has sent. */
  async function answer(request: { subject: string; expiresInMs?: number; to?: string; dedupeKey?: string } | 'sent') {
    if (request === 'sent') return subjects.toSorted();
    const { subject, expiresInMs, to = 'ada@example.com', dedupeKey } = request;
    const options = expiresInMs === undefined ? {} : { expiresAt: new Date(Date.now() + expiresInMs) };
    const queued = app.get(EmailQueue).sendMail({ to, subject, text: 'Hello.' }, { ...options, dedupeKey });
    return await queued.then(() => null, String);
  }

  return { answer, stop: () => app.close() } satisfies Hosted;
}
