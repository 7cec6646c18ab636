import type { TestCertificate } from './certificates';
import { type Arrival, startTestReceiver } from './receiver';

/** The test receiver as a partner of the reference application, with its notifications parsed. */
export async function startReceiver(name: string, certificate: TestCertificate) {
  const receiver = await startTestReceiver(certificate);
  const arrivals: ReturnType<typeof parseNotification>[] = [];
  receiver.answer((arrival) => {
    arrivals.push(parseNotification(arrival));
    return { status: 200, body: 'Accepted' };
  });
  return { ...receiver, name, arrivals };
}

export type Receiver = Awaited<ReturnType<typeof startReceiver>>;

function parseNotification({ headers, body }: Arrival) {
  const { handle } = JSON.parse(body.toString()) as { handle: string };
  const replica = /\(replica (\w+)\)/.exec(headers['user-agent'] ?? '')?.[1];
  return { deliveryId: headers['delivery-id'], handle, replica };
}
