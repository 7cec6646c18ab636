import { ConflictException, Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import type { EmailAddress } from 'nest-deliveries/email';
import { Webhooks } from 'nest-deliveries/webhooks';
import type { EntityManager } from 'typeorm';
import { AddressesService } from '../addresses/addresses.service';
import { violates } from '../database';
import { Account } from './account.entity';
import { type EventTypes, partnersTenant } from '../webhooks/event-types';
import { accountCreated } from './account-created';

/** A new account with an optional email address. */
export interface NewAccount {
  readonly handle: string;
  readonly email?: EmailAddress | undefined;
}

@Injectable()
export class AccountsService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly webhooks: Webhooks<EventTypes>,
    private readonly addresses: AddressesService,
  ) {}

  /**
   * Creates accounts, and records events and webhooks in the same transaction: partners are notified only if it
   * commits. If an address is given, a verification link is sent to it.
   *
   * @throws ConflictException when one of the handles is taken
   */
  async create(newAccounts: readonly NewAccount[]): Promise<Account[]> {
    try {
      return await this.recorder.transaction(async (tx) => {
        const accounts: Account[] = [];
        for (const newAccount of newAccounts) accounts.push(await this.createOne(tx, newAccount));
        return accounts;
      });
    } catch (error) {
      if (!violates(error, 'accounts_handle_taken')) throw error;
      throw new ConflictException('A handle is taken; no account was created.');
    }
  }

  private async createOne(tx: EntityManager, { handle, email }: NewAccount): Promise<Account> {
    const account = await tx.save(tx.create(Account, { handle }));
    await this.recorder.record(tx, accountCreated(account.id));
    await this.webhooks.publish(tx, {
      tenant: partnersTenant,
      type: 'account.created',
      data: { accountId: account.id, handle },
    });
    if (email !== undefined) await this.addresses.addInTransaction(tx, account.id, email);
    return account;
  }
}
