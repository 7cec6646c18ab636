// An application that sends password resets. Without keys, it only has its email handler.
import { MailerModule } from '@nestjs-modules/mailer';
import { Test } from '@nestjs/testing';
import { DeliveriesModule, DeliveryHandler, deliveryEvent, DeliveryRecorder, type Handling } from 'nest-deliveries';
import { EmailHandler, EmailModule, EmailQueue, emailSent, queuedEmail } from 'nest-deliveries/email';
import { createHash, randomBytes } from 'node:crypto';
import type { PoolClient } from 'pg';
import type { Hosted } from '../../support/releases/host.child';

const signedUp = deliveryEvent<string>('signed_up');

class Welcome {
  @EmailHandler(signedUp, { name: 'welcome' })
  letter(to: string) {
    return { to, text: 'Welcome.' };
  }
}

function markingSent() {
  class Marks {
    @DeliveryHandler(emailSent(queuedEmail, 'email-queue'), { name: 'reset-sent', transactional: true })
    async mark({ payload }: any, { tx }: Handling<PoolClient>) {
      await tx.query('UPDATE resets SET reactions = reactions + 1 WHERE account = $1', [payload.data.account]);
    }
  }
  return Marks;
}

export async function start([, connection, port, encryptionKeys]: string[]) {
  const imports = [
    DeliveriesModule.forRoot({ connection, pollInterval: 50, migrate: false, retry: { first: 100, max: 1_000 } }),
    MailerModule.forRoot({
      transport: { host: '127.0.0.1', port: Number(port) },
      defaults: { from: 'a@shop.example' },
    }),
    EmailModule.forRoot(encryptionKeys ? { encryptionKeys, probeInterval: 100 } : {}),
  ];
  const providers = encryptionKeys ? [Welcome, markingSent()] : [Welcome];
  const app = await (await Test.createTestingModule({ imports, providers }).compile()).init();

  /** Makes a token for each account, stores its hash, and queues the link. Or records a sign-up. */
  async function answer(accounts: number[] | 'welcome') {
    if (accounts === 'welcome') return void (await app.get(DeliveryRecorder).emit(signedUp('new@example.com')));
    for (const account of accounts) {
      const token = randomBytes(16).toString('hex');
      await app.get(DeliveryRecorder).transaction(async (tx: PoolClient) => {
        const hash = createHash('sha256').update(token).digest('hex');
        await tx.query('INSERT INTO resets (account, token_hash) VALUES ($1, $2)', [account, hash]);
        const mail = { to: `user-${account}@private.example`, text: `https://shop.example/reset/${token}` };
        await app.get(EmailQueue).sendMail(mail, { data: { account } });
      });
    }
  }

  return { answer, stop: () => app.close() } satisfies Hosted;
}
