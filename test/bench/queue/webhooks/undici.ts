import { randomBytes, randomUUID } from 'node:crypto';
import { payload, type Contender } from '../contender';
import { poster } from './by-hand';
import { receiverOf, setUpReceiver, startReceiver, urlOf } from './receiver';

/** The baseline for webhooks: signs and posts the same bodies, without a queue, a database or an address check. */
export const signedByHand: Contender = {
  setUp: setUpReceiver,

  async work(url, { concurrency = 1 }, handle) {
    const receiver = await receiverOf(url);
    const started = await startReceiver(receiver, handle);
    const http = poster(receiver, concurrency);
    const secret = randomBytes(32);
    let next = 0;
    const stopped = new AbortController();

    const send = (n: number): Promise<unknown> =>
      http.post(
        { url: urlOf(receiver, 'ok', `${n % 50}`), secret },
        `msg_${randomUUID()}`,
        Buffer.from(JSON.stringify(payload(n))),
      );
    const slot = async (): Promise<void> => {
      while (!stopped.signal.aborted) await send(next++);
    };
    const slots = Promise.all(Array.from({ length: concurrency }, slot));
    return {
      async stop() {
        stopped.abort();
        await slots;
        await http.close();
        await started.stop();
      },
    };
  },

  isDrained: () => Promise.resolve(true),
};
