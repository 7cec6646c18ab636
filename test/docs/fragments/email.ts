import type { MailerService } from '@nestjs-modules/mailer';
import { type Delivery, type Outcome, succeeded } from 'nest-deliveries';
import { EmailModule, nodemailerTransport, outcomeOfSmtpError } from 'nest-deliveries/email';
import { createTransport } from 'nodemailer';

export const imports = [
  EmailModule.forRoot({
    transport: nodemailerTransport(createTransport(process.env.SMTP_URL)),
    from: { name: 'Example', address: 'hello@example.com' },
  }),
];

export class OwnMailer {
  constructor(private readonly mailer: MailerService) {}

  async send({ payload }: Delivery<{ address: string }>): Promise<Outcome> {
    try {
      await this.mailer.sendMail({ to: payload.address, subject: 'Welcome', text: 'Your account is ready.' });
      return succeeded();
    } catch (error) {
      return outcomeOfSmtpError(error);
    }
  }
}
