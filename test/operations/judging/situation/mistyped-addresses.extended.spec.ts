import { deliveryEvent, retry } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { longTest } from '../../../support/long-run';
import { startRelay, type TestRelay } from '../../../support/servers/relay';
import { record } from '../../../support/fixture';
import { answers, hooli, Partners, record as recordForPartner } from '../../support/partners';
import { bug, withEmail } from './application';
import { useSite } from './site';

const signedUp = deliveryEvent<string>('signed_up');
const invited = deliveryEvent<string>('invited');
const forgot = deliveryEvent<string>('password_forgotten');
const paid = deliveryEvent<string>('paid');

const unknownMailbox = 'aad@example.com';
const unknownDomain = 'ada@exmaple.example';
const replies = new Map([
  [unknownMailbox, '550 5.1.1 User unknown'],
  [unknownDomain, '450 4.1.2 Recipient address rejected: Domain not found'],
]);
const outage = /^warning: .*hooli has answered 503/i;

const letterTo = (to: string) => (to === 'bug' ? bug() : { to, subject: 'Hello', text: 'Hello.' });

class Letters {
  @EmailHandler([signedUp, invited], { name: 'welcome' })
  welcome(to: string) {
    return letterTo(to);
  }

  @EmailHandler(forgot, { name: 'reset' })
  reset(to: string) {
    return letterTo(to);
  }

  @EmailHandler(paid, { name: 'receipt' })
  receipt(to: string) {
    return letterTo(to);
  }
}

const site = useSite();
let relay: TestRelay;

beforeAll(async () => {
  relay = await startRelay({ onRecipient: (to) => replies.get(to) });
});
afterAll(() => relay.close());

async function deployBesideOutage(settings: { maxAttempts?: number } = {}): Promise<void> {
  const channels = { partners: { retry: { first: '2m', max: '3m' } }, 'email.handlers': settings } as const;
  await site.deploy([Letters, Partners], { ...withEmail(relay.port), channels });
  answers.set(hooli, () => retry(503));
  await recordForPartner(site.app, hooli, 3);
}

const expectNoOutageOfEmail = (): void =>
  site.expectAlert('alertname=~"DeliveriesReceiverDown|DeliveriesCannotReachMost",channel="email.handlers"', false);

it('shows one warning about a mistyped address below a customer’s outage, however many emails it has failed', async () => {
  await deployBesideOutage();
  await record(site.app, signedUp(unknownMailbox), invited(unknownMailbox));
  await site.pass(12);
  await site.expectLines(outage, /^warning: welcome has given up on 2 deliveries with 550.*onSendError/);

  await site.pass(16, () => record(site.app, forgot(unknownMailbox)));
  await site.expectLines(outage, /^warning: 6 deliveries of email.handlers failed with 550/);
  site.expectValue('max(deliveries_handler_failure_seconds{channel="email.handlers"})', 0);
  site.expectAlert('alertname="DeliveriesWorkLost",channel="email.handlers"');
  expectNoOutageOfEmail();

  await site.change('cancel', (await site.problems())[1]!.messages!);
  await site.expectLines(outage);
});

it('takes a mistyped domain that the relay keeps deferring for no outage of its handlers', async () => {
  await deployBesideOutage();
  await record(site.app, signedUp(unknownDomain), forgot(unknownDomain));
  await site.pass(20, () => record(site.app, paid('ada@example.com')));
  await site.expectLines(outage, /^warning: .*email.handlers.* 2 deliveries are stuck/);
  expectNoOutageOfEmail();
  await site.pass(16);
  site.expectAlert('alertname="DeliveriesStuck",handler="reset"');
  await site.expectLines(outage, /^warning: .*email.handlers.* 2 deliveries are stuck/);
});

// CI has this rule in rules/refused-addresses.spec.ts.
longTest('keeps a bug among mistyped addresses above the outage while it strikes', async () => {
  await deployBesideOutage({ maxAttempts: 1 });
  const mistyped = /^warning: reset has given up on 5 deliveries, mostly with 550/;
  const addresses = [unknownMailbox, unknownMailbox, unknownMailbox, 'ada@@example.com', 'no address'];
  await record(site.app, ...addresses.map((address) => forgot(address)));
  await site.pass(12);
  await site.expectLines(outage, mistyped);

  await record(site.app, forgot('bug'), forgot('bug'), forgot('bug'));
  await site.catchUp();
  await site.expectLines(/^warning: reset has given up on 8 deliveries/, outage);
  site.expectAlert('alertname="DeliveriesWorkLost",channel="email.handlers",handler="reset"');
});
