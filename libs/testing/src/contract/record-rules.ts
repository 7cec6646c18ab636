import { classOf, type ContractStage } from './contract-stage';

/** Checks that the channel neither throws nor creates deliveries for an unknown event type. */
export async function otherEvents(stage: ContractStage): Promise<void> {
  const { recorder } = stage.tester;
  const type = 'contract_something_else';
  const caused = await stage.causedBy(() =>
    // The event has no payload, because a channel must check the event's type before reading anything else.
    recorder
      .transaction((tx) => recorder.record(tx, { type }))
      .catch((error: unknown) => {
        stage.broken(
          `threw from deliveries() for an event of another type (${classOf(error)}), so such events cannot be recorded. Return [].`,
        );
      }),
  );
  if (caused.length > 0) {
    stage.broken(
      `returned ${caused.length} deliveries for the unknown event type "${type}". Return [] for types that it does not handle.`,
    );
  }
}

/** Checks that the channel creates a delivery when its event is recorded. */
export async function records(stage: ContractStage): Promise<void> {
  await stage.delivery();
}

/** Checks that no delivery remains when the transaction that recorded the event rolls back. */
export async function rollsBack(stage: ContractStage): Promise<void> {
  const { subject, tester } = stage;
  const caused = await stage.causedBy(async () => {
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
    stage.broken(
      'left a delivery although its transaction was rolled back. Record with the tx that is passed to record().',
    );
  }
}

/** Checks that neither a stored delivery nor its event contains one of the subject's secrets. */
export async function noSecrets(stage: ContractStage): Promise<void> {
  const { id } = await stage.delivery();
  const all = await stage.tester.recorded(stage.subject.channel, { id });
  const stored = JSON.stringify(all);
  const secrets = stage.subject.secrets ?? [];
  const found = secrets.findIndex((secret) => stored.includes(JSON.stringify(secret).slice(1, -1)));
  if (found >= 0) {
    stage.broken(
      `stored secret number ${found + 1} in a delivery or its event. Record an id, and read the secret in send().`,
    );
  }
}
