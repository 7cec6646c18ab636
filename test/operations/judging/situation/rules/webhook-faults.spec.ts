import { failing, forReceivers, headlines, leftover, minutesAgo, recovered, type Row, situation, stuck } from './facts';

const broken = { error: 'format_failed' };
const wait = "Webhooks wait, because the application's format for them fails";
const wereNotSent = "Webhooks were not sent, because the application's format for them failed";
const lost = (error: string) => [{ error, failed: 6, failedLately: 6, failedJustNow: 6, since: minutesAgo(5) }];

it.each<Row>([
  ['stops endpoints', { failing: forReceivers(5, failing(broken)) }, [`critical: ${wait}`]],
  ['fails for some messages', { stuck: [stuck(broken)] }, [`warning: ${wait}`]],
  [
    'has failed earlier',
    { recovered: [recovered(broken)], lostWebhooks: lost(broken.error) },
    [`warning: ${wereNotSent}`],
  ],
  [
    'goes on failing',
    { stuck: [stuck(broken)], lostWebhooks: lost(broken.error) },
    [`warning: ${wereNotSent}`, `warning: ${wait}`],
  ],
  ['seems to work again for another type', { leftoverRetries: [leftover(broken)] }, [`warning: ${wait}`]],
  ['has left nothing to do', { failing: [failing({ ...broken, waiting: 0 })] }, []],
])('blames the application and no customer for a format that %s', (_, facts, expected) => {
  expect(headlines(facts)).toEqual(expected);
});

it.each([
  ['a format that fails', { stuck: [stuck(broken)] }, 'at_risk'],
  ['a key that is missing for some messages', { stuck: [stuck({ error: 'storage_key_missing' })] }, 'at_risk'],
  ['an endpoint that cannot be decrypted', { failing: [failing({ error: 'seal_broken' })] }, 'at_risk'],
  ['a key that was missing', { lostWebhooks: lost('storage_key_missing') }, 'lost'],
  ['webhooks that crashed their process', { lostWebhooks: lost('crashed') }, 'lost'],
  ["a customer's outage", { failing: [failing()] }, null],
  ["a customer's rejections", { stuck: [stuck({ error: '422' })] }, null],
])('the harm of %s decides about its alert', (_, facts, harm) => {
  expect(situation(facts)).toMatchObject({ harm, further: [] });
});
