import { deliveryEvent, DeliveryHandler, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
import { type Contender, type Handle, payload } from '../contender';
import { startApplication } from './application';
import { openRecorder } from './recorder';
import { ourShop } from './shop';

const updated = deliveryEvent<ReturnType<typeof payload>>('order_updated');
let handle: Handle = () => undefined;

class Empty {
  @DeliveryHandler(updated, { name: 'bench' })
  run({ seq }: PayloadOf<typeof updated>) {
    return handle(seq);
  }
}

/** The recording application has no handler, so the worker gets its events through a subscription. */
export const subscribedHandler: Contender = {
  async setUp(url) {
    await (await startApplication(url, { workers: 0 }, { channel: Empty })).close();
  },

  isDrained: (query) => ourShop.isDrained(query),

  async recorder(url) {
    const app = await startApplication(url, { workers: 0 });
    const recorder = app.get(DeliveryRecorder);
    return openRecorder(app, (tx, first, kinds) =>
      recorder.record(
        tx,
        kinds.map((_, index) => updated(payload(first + index))),
      ),
    );
  },

  async work(url, _options, given) {
    handle = given;
    const app = await startApplication(url, { handlers: { subscribe: true } }, { channel: Empty });
    return { stop: () => app.close() };
  },
};
