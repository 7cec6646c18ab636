// Runs `back-office.ts` on the code of a release. It submits each note that the parent sends, and answers with the result.
import { backOffice, createOrdered, senders, type Note, submit } from './back-office';
import type { Release } from '../../support/releases/checkout';
import { redirectFixedOrigin } from './fixed-origin';
import type { Hosted } from '../../support/releases/host.child';
import { apiOf } from './release-api';
import { keyringOf, patient, startShop } from './shop';

export async function start([release, url, port, smtpUrl, workers]: string[]): Promise<Hosted> {
  const endRedirect = redirectFixedOrigin(Number(port));
  const options = apiOf(release as Release).options();
  const features = { smtpUrl: smtpUrl!, keyring: keyringOf('newer'), receive: senders, ...options };
  const shop = await startShop(url!, { migrate: true, workers: Number(workers), ...patient }, backOffice(), features);
  const answer = (note: Note | 'endpoint') =>
    note === 'endpoint' ? createOrdered(shop, 'ordered') : submit(shop, note);
  return { answer, stop: () => shop.module.close().then(endRedirect) };
}
