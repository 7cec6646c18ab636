import { failing, forReceivers, headlines, recovered, type Row, stuck } from './facts';

const broken = { error: 'format_failed' };
const wait = "Webhooks wait, because the application's format for them fails";
const wereNotSent = "Webhooks were not sent, because the application's format for them failed";

it.each<Row>([
  ['stops endpoints', { failing: forReceivers(5, failing(broken)) }, [`critical: ${wait}`]],
  ['fails for some messages', { stuck: [stuck(broken)] }, [`warning: ${wait}`]],
  ['has failed earlier', { recovered: [recovered(broken)] }, [`warning: ${wereNotSent}`]],
  ['has left nothing to do', { failing: [failing({ ...broken, waiting: 0 })] }, []],
])('blames the application and no customer for a format that %s', (_, facts, expected) => {
  expect(headlines(facts)).toEqual(expected);
});
