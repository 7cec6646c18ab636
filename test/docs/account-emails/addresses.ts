import { Injectable } from '@nestjs/common';
import { deliveryEvent, DeliveryRecorder, type PayloadOf } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';

export const addressChanged = deliveryEvent<{ accountId: string; oldAddress: string }>('address_changed', {
  subject: ({ accountId }) => accountId,
});

@Injectable()
export class Addresses {
  constructor(private readonly recorder: DeliveryRecorder) {}

  async change(accountId: string, address: string): Promise<void> {
    await this.recorder.transaction(async (tx) => {
      const [old] = await tx.query<[{ address: string }]>('SELECT address FROM accounts WHERE id = $1 FOR UPDATE', [
        accountId,
      ]);
      await tx.query('UPDATE accounts SET address = $2 WHERE id = $1', [accountId, address]);
      await tx.query('DELETE FROM reset_links WHERE account_id = $1', [accountId]);
      await this.recorder.record(tx, addressChanged({ accountId, oldAddress: old.address }));
    });
  }

  @EmailHandler(addressChanged, { name: 'address-notice', recipient: ({ accountId }) => ({ accountId }) })
  notice({ oldAddress }: PayloadOf<typeof addressChanged>) {
    return { to: oldAddress, subject: 'Your address was changed', text: "If that wasn't you, reply to this email." };
  }
}
