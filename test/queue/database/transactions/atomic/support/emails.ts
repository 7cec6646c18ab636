// Queues emails that have a name, and reads which of them are stored.
import type { INestApplicationContext } from '@nestjs/common';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import type { Client } from 'pg';

export const emailModule = () =>
  EmailModule.forRoot({
    encryptionKeys: `1:${Buffer.alloc(32, 1).toString('base64')}`,
    transport: nodemailerTransport({ sendMail: async () => undefined }),
  });

export const sendMail = (nest: INestApplicationContext, name: string, tx?: any) =>
  nest.get(EmailQueue).sendMail({ to: 'ada@example.com', subject: 'Hello', text: 'Hello.' }, { tx, data: { name } });

const takeSql = `
  DELETE FROM deliveries.deliveries d WHERE lane = 'email-queue'
  RETURNING payload->'data'->>'name' AS name,
            EXISTS (SELECT FROM deliveries.queued_emails q WHERE q.event_id = d.event_id) AS "hasContent"`;

/** Removes the stored emails, and returns their names. */
export async function takeEmails(observer: Client): Promise<string[]> {
  const { rows } = await observer.query<{ name: string; hasContent: boolean }>(takeSql);
  return rows.map(({ name, hasContent }) => (hasContent ? name : `${name} without its content`));
}
