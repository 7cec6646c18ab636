import { MailerModule } from '@nestjs-modules/mailer';
import { Module } from '@nestjs/common';
import { EmailModule } from 'nest-deliveries/email';
import { WebhookKeyring, WebhooksModule } from 'nest-deliveries/webhooks';
import { JobsModule } from './jobs.module';

@Module({
  imports: [
    JobsModule,
    MailerModule.forRoot({ transport: process.env.SMTP_URL, defaults: { from: 'hello@shop.example' } }),
    EmailModule.forRoot(),
    WebhooksModule.forRoot({
      keyring: WebhookKeyring.from(process.env.WEBHOOK_KEYS),
      receive: { github: { github: [process.env.GITHUB_SECRET], path: 'hooks/github' } },
    }),
  ],
})
export class AppModule {}
