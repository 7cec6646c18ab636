import { channel, crm, failing, headlines, lagging, leftover, pause, recovered, type Row, stuck } from './facts';

const acme = { channel: 'webhooks', lane: 'acme' };
const down = { failing: [failing()] };
const outage = 'warning: acme has answered 503 since 11:55';
const isStuck = 'warning: acme keeps failing with 422';
const wasDown = 'warning: acme was down from 11:55 to 11:59 and answers again';
const failedLately = (failed: number) => ({ channels: [channel({ failed, failedLately: failed })] });

it.each<Row>([
  ['a pause hides an outage', { ...down, pauses: [pause(acme)] }, ['note: acme has been paused since 11:55 by ada']],
  ['a hold doesn’t hide an outage', { ...down, pauses: [pause({ ...acme, reason: 'retry_after' })] }, [outage]],
  ['a hold hides slowness', { lagging: [lagging(acme)], pauses: [pause({ ...acme, reason: 'timeouts' })] }, []],
  ['an outage hides stuck deliveries', { ...down, stuck: [stuck({ acceptsOthers: false })] }, [outage]],
  ['stuck deliveries beside accepted ones hide an outage', { ...down, stuck: [stuck()] }, [isStuck]],
  ['stuck deliveries hide the end of an outage', { stuck: [stuck()], leftoverRetries: [leftover()] }, [isStuck]],
  ['a past outage explains its failures', { recovered: [recovered()], ...failedLately(6) }, [wasDown]],
  [
    'a past outage doesn’t explain one more failure',
    { recovered: [recovered()], ...failedLately(7) },
    [wasDown, 'note: 7 deliveries of webhooks failed in the last 24 hours and need a decision'],
  ],
  ['a handler has had an outage', { recovered: [recovered(crm)] }, ['warning: crm succeeds again']],
])('gives each receiver one explanation: %s', (_, facts, expected) => {
  expect(headlines(facts)).toEqual(expected);
});
