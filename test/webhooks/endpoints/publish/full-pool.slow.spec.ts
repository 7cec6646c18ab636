import { DeliveryRecorder } from 'nest-deliveries';
import { DataSource } from 'typeorm';
import { useApp } from '../../../support/fixture';
import { gate } from '../../../support/until';
import { SenderApp } from '../../../support/webhooks/sender-app';

const fixture = useApp();

it("sends a test and a message again, with a transaction or beside it, while the application's pool is full", async () => {
  const sender = fixture.keep(await SenderApp.start(fixture.database.url));
  const { own, id, publish, receiver } = await sender.customer();
  const message = await publish();
  await sender.tester.drain();
  const dataSource = sender.app.get(DataSource);
  const finished = gate();
  fixture.onCleanup(finished.open);
  const others = Array.from({ length: 9 }, () => dataSource.transaction(() => finished.passed));
  const refuse = () => Promise.reject(new Error('rolled back'));
  const sendBoth = async () => {
    await own.sendTest(id);
    await own.resend(message, id);
  };

  await dataSource.transaction(sendBoth);
  await sender.tester.drain();
  await dataSource.transaction(() => sender.app.get(DeliveryRecorder).outside(sendBoth));
  await sender.tester.drain();
  await expect(dataSource.transaction(() => sendBoth().then(refuse))).rejects.toThrow('rolled back');

  finished.open();
  await Promise.all(others);
  await sender.tester.drain();
  expect(receiver.arrivals).toHaveLength(5);
});
