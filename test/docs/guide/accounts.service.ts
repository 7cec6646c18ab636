import { Injectable } from '@nestjs/common';
import { DeliveryRecorder } from 'nest-deliveries';
import { EmailQueue } from 'nest-deliveries/email';
import { Account } from './account.entity';
import { accountCreated } from './events';

@Injectable()
export class AccountsService {
  constructor(
    private readonly recorder: DeliveryRecorder,
    private readonly emails: EmailQueue,
  ) {}

  create(handle: string, email: string): Promise<Account> {
    return this.recorder.transaction(async (tx) => {
      const account = await tx.save(Account, { handle });
      await this.recorder.record(tx, accountCreated({ accountId: account.id }));
      const welcome = { to: email, subject: 'Welcome', text: `Hello ${handle}!` };
      await this.emails.sendMail(welcome, { tx, about: account.id });
      return account;
    });
  }
}
