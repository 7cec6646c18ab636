import { Controller, Post, UseGuards } from '@nestjs/common';
import { ApiBearerAuth, ApiCreatedResponse, ApiTags } from '@nestjs/swagger';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { type Session, SessionGuard, SignedIn } from '../sessions/session.guard';

/** Opens the webhook portal for the account that is signed in. */
@ApiTags('webhooks')
@ApiBearerAuth()
@Controller('account/webhooks')
@UseGuards(SessionGuard)
export class PortalController {
  constructor(private readonly portal: WebhookPortal) {}

  @Post('link')
  @ApiCreatedResponse({ description: 'The address of the account’s webhooks page, valid for an hour.' })
  link(@SignedIn() { accountId }: Session): { url: string } {
    return { url: this.portal.link({ tenant: accountId, actor: accountId }) };
  }
}
