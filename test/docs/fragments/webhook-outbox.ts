import { Injectable, Module } from '@nestjs/common';
import type { WebhookOutbox } from 'nest-deliveries/webhooks';
import {
  WebhookConfig,
  WebhookDestination,
  WebhookKeyring,
  WebhookOutboxes,
  WebhookSigningKey,
  WebhooksModule,
  WebhookStateError,
  WebhookStorageKey,
} from 'nest-deliveries/webhooks';
import type { DataSource } from 'typeorm';

@Injectable()
export class Secrets {
  readonly storageKey = new Uint8Array(32);
  readonly signingKey = '';
}

@Module({ providers: [Secrets], exports: [Secrets] })
class SecretsModule {}

export function openOutbox(): void {
  WebhooksModule.forRootAsync({
    imports: [SecretsModule],
    inject: [Secrets],
    useFactory: (secrets: Secrets) => ({
      keyring: new WebhookKeyring(new WebhookStorageKey('storage-2026-09', secrets.storageKey)),
      outboxes: [
        {
          config: new WebhookConfig({
            namespace: 'school',
            destination: WebhookDestination.approvedHttps('https://receiver.example/events'),
            quota: 10_000,
          }).requireProduction(),
          signingKey: new WebhookSigningKey('receiver-key-2026-09', secrets.signingKey),
        },
      ],
    }),
  });
}

export async function complete(
  dataSource: DataSource,
  outboxes: WebhookOutboxes,
  completion: { readonly id: string },
  bytes: Uint8Array,
): Promise<void> {
  await dataSource.transaction(async (tx) => {
    await tx.save(completion);
    await outboxes.get('school').enqueue(tx, `completion/${completion.id}/v1`, 'course.completed', bytes);
  });
}

export async function decideOnFailures(outbox: WebhookOutbox): Promise<void> {
  for (const { id, code } of await outbox.failed()) {
    try {
      if (code === '410') await outbox.cancel(id, { actor: 'ada' });
      else await outbox.retryFailed(id, { actor: 'ada' });
    } catch (error) {
      // The event's window is over, or another operator was faster.
      if (!(error instanceof WebhookStateError)) throw error;
    }
  }
}

export async function byHand(outbox: WebhookOutbox): Promise<void> {
  for (;;) {
    const { type } = await outbox.dispatchNext('worker-1'); // idle, accepted, retryScheduled, failed
    if (type === 'idle') break;
  }
}
