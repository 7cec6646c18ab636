import { partnerNames } from '../shop/partner-servers';
import type { Answered, Facts } from './story';

/** Returns the broken guarantees, or an empty list. */
export function verdict(facts: Facts): string[] {
  const { committed, rolledBack, answered, addresses, emailed } = facts;
  return [
    ...committed.flatMap((handle) => partnerNames.flatMap((partner) => checkMessage(facts, handle, partner))),
    ...rolledBack
      .filter((handle) => answered.some(({ body }) => body['handle'] === handle))
      .map((handle) => `${handle} was rolled back, but partners were notified.`),
    ...addresses.filter((address) => !emailed.includes(address)).map((address) => `${address} got no email.`),
    ...missingFailures(facts),
  ];
}

/** Checks that the message about an account was stored once, and reached the partner under its stored id. */
function checkMessage({ deliveries, answered }: Facts, handle: string, partner: string): string[] {
  const label = `The message about ${handle} to ${partner}`;
  const stored = deliveries.filter((row) => row.handle === handle && row.partner === partner);
  const [delivery] = stored;
  if (!delivery || stored.length > 1) {
    return [`${label} exists ${stored.length} times in the database instead of once.`];
  }
  const arrivals = answered.filter((request) => request.body['handle'] === handle && request.partner === partner);
  if (!arrivals.some(({ status }) => status === 200)) return [`${label} never arrived.`];
  if (arrivals.some(({ deliveryId }) => deliveryId !== delivery.id)) return [`${label} arrived under another id.`];
  return delivery.status === 'succeeded' ? [] : [`${label} arrived, but is ${delivery.status} in the database.`];
}

/** Reports failures that should have occurred but didn't. Without them, the demo would prove nothing. */
function missingFailures({ answered, leaseLost }: Facts): string[] {
  const sentTwice = ['ivy', 'leo'].filter((handle) => replicasThatNotifiedAcme(answered, handle).size > 1);
  const seen = new Set(answered.map(({ partner, status }) => `${partner} ${status}`));
  const missing = ['Globex 500', 'Hooli 503', 'Stark 429'].filter((answer) => !seen.has(answer));
  return [
    ...(sentTwice.length < 2 ? ['The messages about ivy and leo should have been sent by two workers each.'] : []),
    ...(leaseLost < 1 ? ['The late result of the frozen worker should have been discarded.'] : []),
    ...missing.map((answer) => `This answer should have occurred: ${answer}.`),
  ];
}

/** The replicas that notified Acme of an account. */
const replicasThatNotifiedAcme = (answered: readonly Answered[], handle: string): Set<string> =>
  new Set(
    answered
      .filter(({ partner, body }) => partner === 'Acme' && body['handle'] === handle)
      .map(({ userAgent }) => userAgent),
  );

/** Formats the numbers of messages, requests and failures of each partner as the lines of a table. */
export function table({ deliveries, answered }: Facts): string[] {
  const rows = partnerNames.map((name) => {
    const requests = answered.filter(({ partner }) => partner === name);
    const failures = requests.filter(({ status }) => status !== 200);
    const statuses = [...new Set(failures.map(({ status }) => status))].join(', ');
    return [
      name,
      String(deliveries.filter(({ partner }) => partner === name).length),
      String(requests.length),
      failures.length > 0 ? `${failures.length} (${statuses})` : '0',
    ];
  });
  const header = ['PARTNER', 'MESSAGES', 'REQUESTS', 'FAILED'];
  const lines = [header, ...rows];
  const widths = header.map((_, column) => Math.max(...lines.map((row) => row[column]!.length)));
  return lines.map((row) =>
    row
      .map((cell, column) => cell.padEnd(widths[column]!))
      .join('   ')
      .trimEnd(),
  );
}
