// A stored delivery of 1.9.0 can have its message in the payload until its first attempt.
import { DeliveryRecorder } from 'nest-deliveries';
import { EndpointChannel, WebhookStorage } from 'nest-deliveries/webhooks';
import { v7 } from 'uuid';
import { useApp } from '../../support/fixture';
import { SenderApp } from '../../support/webhooks/sender-app';

const { database, keep } = useApp();

it('reseal lists the storage key of a message that is only in the payload of its delivery', async () => {
  const sender = keep(await SenderApp.start(database.url));
  const { tenant, id: endpointId } = await sender.customer();
  const id = v7();
  const draft = {
    id,
    destination: `endpoint ${endpointId}`,
    lane: endpointId,
    tenant,
    recipient: { tenant, endpointId },
    payload: { message: id, type: 'order.paid', sealedBody: 'AA==', storageKey: 'earlier' },
  };
  const recorder = sender.app.get(DeliveryRecorder);
  await recorder.transaction((tx) => recorder.enqueue(tx, EndpointChannel, draft));

  expect(await sender.app.get(WebhookStorage).reseal()).toMatchObject([{ key: 'earlier', messages: 1 }]);
});
