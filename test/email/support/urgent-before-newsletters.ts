import { MailerModule } from '@nestjs-modules/mailer';
import { deliveryEvent } from 'nest-deliveries';
import { EmailHandler, EmailModule, type EmailOptions } from 'nest-deliveries/email';
import { clockOf } from '../../support/handlers/jobs';
import { useHandlers } from '../../support/handlers/handlers';
import type { DeliveriesApp, TestOptions } from '../../support/deliveries-app';
import { record } from '../../support/fixture';
import { longTest } from '../../support/long-run';
import { until } from '../../support/until';
import { readers } from './harness';
import { reply, startRelay, smtp } from '../../support/servers/relay';

const issued = deliveryEvent<string>('newsletter_issued');
const forgot = deliveryEvent<string>('password_forgotten');

/** Twice the default number of slots, as in docs/reference/guarantees.md. */
const maxPassing = 2 * 20;
const resetAddress = 'forgetful@example.com';
const timeoutMs = 300_000;

class Letters {
  @EmailHandler(issued, { name: 'newsletter' })
  newsletter(to: string) {
    return { to, subject: 'News', text: 'News.' };
  }

  @EmailHandler(forgot, { name: 'reset' })
  reset(to: string) {
    return { to, subject: 'Your link', text: 'Your link.' };
  }
}

/**
 * Tests how many emails an SMTP server accepts while a password reset is due, behind a backlog of this many
 * newsletters.
 */
export function describeTurns(backlog: number): void {
  const fixture = useHandlers();

  async function start(email: Partial<EmailOptions> = {}, options: TestOptions = {}) {
    const relay = { isDown: false, accepted: [] as string[] };
    const server = fixture.keep(
      await startRelay(
        { onMessage: (recipients) => void relay.accepted.push(...recipients) },
        { onConnect: (_session, done) => done(relay.isDown ? reply('421 4.3.2 Service not available') : null) },
      ),
    );
    // Without a pool. There, others would pass an email that is already being sent, while it opens a new connection.
    const mailer = MailerModule.forRoot({ transport: smtp(server), defaults: { from: 'hello@shop.example' } });
    const app = await fixture.start([Letters], { ...options, imports: [mailer, EmailModule.forRoot(email)] });
    return { app, relay };
  }

  async function announce(app: DeliveriesApp): Promise<void> {
    await record(app, ...readers(backlog).map((to) => issued(to)));
  }

  /** Call it when the reset has become due. It returns early if too many have passed. */
  async function countPassing(accepted: readonly string[]): Promise<number> {
    const before = accepted.length;
    expect(backlog - before).toBeGreaterThan(2 * maxPassing);
    const isDecided = (): boolean => accepted.includes(resetAddress) || accepted.length > before + 2 * maxPassing;
    await until('the reset has arrived', isDecided, timeoutMs);
    return (accepted.includes(resetAddress) ? accepted.indexOf(resetAddress) : accepted.length) - before;
  }

  async function untilAllWereAttempted(): Promise<void> {
    const unattempted = 'SELECT FROM deliveries.deliveries WHERE last_error IS NULL LIMIT 1';
    await until('all were attempted', async () => (await fixture.database.query(unattempted)).length === 0, timeoutMs);
  }

  describe(`behind ${backlog} newsletters, at most ${maxPassing} emails pass a password reset`, () => {
    jest.setTimeout(timeoutMs);

    it.each([
      ['without a rate limit', {}],
      ['under the module’s rate limit', { perSecond: 15 }],
    ])('%s', async (_, email) => {
      const { app, relay } = await start(email);
      await announce(app);
      await until('the newsletter is under way', () => relay.accepted.length >= 30, timeoutMs);
      await record(app, forgot(resetAddress));
      expect(await countPassing(relay.accepted)).toBeLessThanOrEqual(maxPassing);
    });

    longTest('if it is requested while the newsletters are retried after an outage', async () => {
      const { app, relay } = await start({}, { retry: ['1h'] });
      relay.isDown = true;
      await announce(app);
      await untilAllWereAttempted();
      relay.isDown = false;
      await clockOf(app).advance('2h');
      await until('the retries are under way', () => relay.accepted.length > 0, timeoutMs);
      await record(app, forgot(resetAddress));
      expect(await countPassing(relay.accepted)).toBeLessThanOrEqual(maxPassing);
    });

    it('if it has failed in the outage too, and its retry is the last to become due', async () => {
      const { app, relay } = await start({}, { retry: ['1h'] });
      relay.isDown = true;
      await announce(app);
      await untilAllWereAttempted();
      await clockOf(app).advance('30m');
      await record(app, forgot(resetAddress));
      await untilAllWereAttempted();
      relay.isDown = false;
      await clockOf(app).advance('2h');
      expect(await countPassing(relay.accepted)).toBeLessThanOrEqual(maxPassing);
    });
  });
}
