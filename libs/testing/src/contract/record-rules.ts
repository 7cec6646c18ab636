import { thrownClassName, type ContractFixture } from './contract-fixture';

/** Checks that the channel neither throws nor creates deliveries for an unknown event type. */
export async function checkIgnoresOtherEvents(fixture: ContractFixture): Promise<void> {
  const { recorder } = fixture.tester;
  const type = 'contract_something_else';
  const caused = await fixture.deliveriesRecordedBy(() =>
    // The event has no payload, because a channel must check the event's type before reading anything else.
    recorder
      .transaction((tx) => recorder.record(tx, { type }))
      .catch((error: unknown) => {
        fixture.fail(
          `threw from deliveries() for an event of another type (${thrownClassName(error)}), so such events cannot be recorded. Return [].`,
        );
      }),
  );
  if (caused.length > 0) {
    fixture.fail(
      `returned ${caused.length} deliveries for the unknown event type "${type}". Return [] for types that it does not handle.`,
    );
  }
}

/** Checks that the channel creates a delivery when its event is recorded. */
export async function checkRecordsDelivery(fixture: ContractFixture): Promise<void> {
  await fixture.recordDelivery();
}

/** Checks that no delivery remains when the transaction that recorded the event rolls back. */
export async function checkRollsBack(fixture: ContractFixture): Promise<void> {
  const { subject, tester } = fixture;
  const caused = await fixture.deliveriesRecordedBy(async () => {
    let isRecorded = false;
    const rolledBack = tester.recorder.transaction(async (tx) => {
      await subject.record(tx, tester);
      isRecorded = true;
      throw new Error('Roll back.');
    });
    await rolledBack.catch((error: unknown) => {
      if (!isRecorded) throw error;
    });
  });
  if (caused.length > 0) {
    fixture.fail(
      'left a delivery although its transaction was rolled back. Record with the tx that is passed to record().',
    );
  }
}

/** Checks that neither a stored delivery nor its event contains one of the subject's secrets. */
export async function checkStoresNoSecrets(fixture: ContractFixture): Promise<void> {
  const { id } = await fixture.recordDelivery();
  const all = await fixture.tester.recorded(fixture.subject.channel, { id });
  const stored = JSON.stringify(all);
  const secrets = fixture.subject.secrets ?? [];
  const found = secrets.findIndex((secret) => stored.includes(JSON.stringify(secret).slice(1, -1)));
  if (found >= 0) {
    fixture.fail(
      `stored secret number ${found + 1} in a delivery or its event. Record an id, and read the secret in send().`,
    );
  }
}
