// Programs of 1.6.0 whose provider or receiver refuses something.
import { deliveryEvent, DeliveryHandler, retry } from 'nest-deliveries';
import { EmailHandler, nodemailerTransport } from 'nest-deliveries/email';
import { Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { until } from '../../support/until';
import { type AppOptions, encryptionKeys, from, letter, openApp } from './small-app';
import { column, createRole, releasedRights, stage, storedDeliveries } from './stage';

/** What the SDK of Resend returns for a refusal. */
const refusal = (statusCode: number | null, name: string) => ({
  data: null,
  error: { statusCode, name, message: 'No' },
});

/** Starts an application whose role has only the rights that the manual of 1.6.0 lists. */
async function openWithSdk(send: (mail: any) => unknown, options?: AppOptions) {
  const { url } = await createRole(releasedRights('rights'));
  const transport = nodemailerTransport({ sendMail: async (mail) => send(mail) });
  return await openApp({ connection: url, email: { from, encryptionKeys, transport }, ...options });
}

const makeDue = () => stage.client.query(`UPDATE deliveries.deliveries SET due_at = now() WHERE status = 'pending'`);
const statuses = () => column('SELECT status FROM deliveries.deliveries ORDER BY id');

export const sendingPrograms = {
  "a user's record as a further address, for an SDK that takes only text": {
    kept: { sent: Array(6).fill([letter.to]), statuses: Array(6).fill('succeeded') },
    async run() {
      const sent: unknown[] = [];
      const { queue, tester } = await openWithSdk(({ subject, to, cc, replyTo }) => {
        const addresses = [to, cc, replyTo].flat().filter(Boolean);
        if (subject === 'Checked' && addresses.some((each) => each.email)) return refusal(422, 'validation_error');
        return void sent.push(addresses.map((each) => each.trim()));
      });
      const user: any = { email: 'bob@example.com', name: 'Bob' };
      for (const subject of ['Checked', 'Unchecked']) {
        for (const further of [{ cc: user }, { replyTo: user }, { to: [letter.to, user] }]) {
          await queue.sendMail({ ...letter, subject, ...further });
        }
      }
      await tester.drain();
      return { sent, statuses: await statuses() };
    },
  },

  "a user's record as a copy of an email with a stream, for an SDK that takes only text": {
    kept: { sent: ['Invoice 7'], statuses: ['succeeded'] },
    async run() {
      const invoiceIssued = deliveryEvent<number>('invoice_issued');
      class Invoices {
        @EmailHandler(invoiceIssued, { name: 'invoice' })
        compose(number: number): any {
          const attachments = [{ filename: 'invoice.txt', content: Readable.from([`Invoice ${number}`]) }];
          return { ...letter, cc: { email: 'bob@example.com' }, attachments };
        }
      }
      const sent: string[] = [];
      const send = async ({ cc, attachments }: any) => {
        const content = await text(attachments[0].content);
        return cc?.email ? refusal(422, 'validation_error') : void sent.push(content);
      };
      const { recorder, tester } = await openWithSdk(send, { providers: [Invoices] });
      await recorder.emit(invoiceIssued(7));
      await tester.drain();
      return { sent, statuses: await statuses() };
    },
  },

  "Resend's 409 after a lost response": {
    kept: { statuses: ['succeeded'] },
    async run() {
      const answers = [refusal(null, 'application_error'), refusal(409, 'invalid_idempotent_request')];
      const { queue, tester } = await openWithSdk(() => answers.shift());
      await queue.sendMail(letter);
      await tester.drain();
      await makeDue();
      await tester.drain();
      return { statuses: await statuses() };
    },
  },

  'a provider that refuses the account for a while, and had accepted an email before': {
    kept: { sent: ['0', '1', '2', '3'] },
    async run() {
      const sent: string[] = [];
      let refusalCount = 0;
      const send = ({ subject }: any) =>
        sent.length === 1 && refusalCount++ < 3 ? refusal(403, 'invalid_api_key') : void sent.push(subject);
      const { queue, tester } = await openWithSdk(send, { hasWorkers: true, retry: ['1s', '1s', '1s'] });
      await queue.sendMail({ ...letter, subject: '0' });
      await tester.settled();
      for (const subject of ['1', '2', '3']) await queue.sendMail({ ...letter, subject });
      await until('all are sent', () => sent.length === 4, 120_000);
      return { sent: sent.toSorted() };
    },
  },

  'a handler that gets 429 until it gives up': {
    kept: { stored: Array(3).fill('failed 3 429') },
    async run() {
      const partnerCalled = deliveryEvent<number>('partner_called');
      class Partner {
        @DeliveryHandler(partnerCalled, { name: 'partner', retry: ['1s', '2s'] })
        call() {
          return retry(429);
        }
      }
      const { recorder } = await openWithSdk(() => undefined, { providers: [Partner], hasWorkers: true });
      for (const number of [1, 2, 3]) await recorder.emit(partnerCalled(number));
      await until('all have ended', async () => !(await statuses()).includes('pending'), 60_000);
      return { stored: await storedDeliveries() };
    },
  },
};
