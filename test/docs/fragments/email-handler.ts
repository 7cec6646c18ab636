import type { PayloadOf } from 'nest-deliveries';
import { EmailHandler } from 'nest-deliveries/email';
import { signedUp } from '../existing-application/events';

export class Welcome {
  constructor(private readonly accounts: { get(id: string): Promise<{ address: string; name: string }> }) {}

  @EmailHandler(signedUp, { name: 'welcome' })
  async welcome({ accountId }: PayloadOf<typeof signedUp>) {
    const { address, name } = await this.accounts.get(accountId);
    return { to: address, subject: 'Welcome', text: `Hello ${name}!` };
  }
}
