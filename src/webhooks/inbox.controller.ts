import { Controller, Get, HttpCode, Post, UseGuards } from '@nestjs/common';
import { ApiOkResponse, ApiTags, ApiUnauthorizedResponse } from '@nestjs/swagger';
import { InjectDataSource } from '@nestjs/typeorm';
import { DeliveryRecorder } from 'nest-deliveries';
import { Received, VerifyWebhook, WebhookReceipts, type ReceivedMessage } from 'nest-deliveries/webhooks';
import type { DataSource } from 'typeorm';
import { ProgramGuard } from '../operators/program.guard';

/** The secret that another party signs its webhooks with. */
export class InboxSecret {
  readonly #secret: string;

  constructor(secret: string) {
    this.#secret = secret;
  }

  reveal(): string {
    return this.#secret;
  }
}

/** Receives signed webhooks. Handles each message once: the receipt is stored in the same transaction. */
@ApiTags('webhooks')
@Controller()
export class InboxController {
  constructor(
    private readonly receipts: WebhookReceipts,
    private readonly recorder: DeliveryRecorder,
    private readonly secret: InboxSecret,
    @InjectDataSource() private readonly dataSource: DataSource,
  ) {}

  @Post('webhooks/inbox')
  @HttpCode(200)
  @VerifyWebhook('partner')
  @ApiOkResponse({ description: 'The message was handled, now or before.' })
  @ApiUnauthorizedResponse({ description: 'The signature is invalid or too old.' })
  take(@Received() message: ReceivedMessage): Promise<{ duplicate: boolean }> {
    return this.dataSource.transaction(async (tx) => {
      if (!(await this.receipts.isFirst(tx, message))) return { duplicate: true };
      // An application would process the message here, in the same transaction.
      await this.recorder.record(tx, { type: 'partner_message_received', payload: { messageId: message.id } });
      return { duplicate: false };
    });
  }

  @Get('admin/webhooks/inbox')
  @UseGuards(ProgramGuard)
  @ApiOkResponse({ description: 'What the other party needs to send webhooks.' })
  forTheSender(): { path: string; secret: string } {
    return { path: '/webhooks/inbox', secret: this.secret.reveal() };
  }
}
