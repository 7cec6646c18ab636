import { Controller, Get, HttpCode, NotFoundException, Param, Post, UseFilters } from '@nestjs/common';
import { ApiNotFoundResponse, ApiOkResponse, ApiTags } from '@nestjs/swagger';
import { DataSource } from 'typeorm';
import { html } from '../../libs/pages/src';
import { LinkTokens, tokenDigest } from '../links/link-tokens';
import { InboxService } from '../notifications/inbox.service';
import { ErrorPageFilter } from '../pages/error-page.filter';
import { HtmlPage, page, resultPage } from '../pages/page';

const unsubscribedPage = resultPage(
  'You are unsubscribed',
  'Announcements still appear in your inbox, and essential ones still come by email. You can subscribe again in your account.',
);

/**
 * One-click unsubscribe (RFC 8058): mail clients send a POST, without cookies or confirmation. GET only shows a button,
 * since link scanners open every link in an email.
 */
@ApiTags('announcements')
@UseFilters(ErrorPageFilter)
@Controller('unsubscribe')
export class UnsubscribeController {
  constructor(
    private readonly dataSource: DataSource,
    private readonly tokens: LinkTokens,
    private readonly inbox: InboxService,
  ) {}

  @Get(':token')
  @HtmlPage()
  @ApiOkResponse({
    description: 'A page with a button, or a notice if the account has unsubscribed. This request changes nothing.',
  })
  @ApiNotFoundResponse({ description: 'The link is invalid.' })
  async show(@Param('token') token: string): Promise<string> {
    const accountId = await this.accountIdForToken(token);
    if (!(await this.inbox.wantsAnnouncementsByEmail(accountId))) return unsubscribedPage;
    return page(
      'Announcements by email',
      html`<p>Announcements will still appear in your inbox, and essential ones will still come by email.</p>
        <form method="post"><button class="key" name="List-Unsubscribe" value="One-Click">Unsubscribe</button></form>`,
    );
  }

  @Post(':token')
  @HttpCode(200)
  @HtmlPage()
  @ApiOkResponse({ description: 'Unsubscribed from all announcements by email, except essential ones.' })
  @ApiNotFoundResponse({ description: 'The link is invalid.' })
  async unsubscribe(@Param('token') token: string): Promise<string> {
    const accountId = await this.accountIdForToken(token);
    await this.inbox.setAnnouncementsByEmail(accountId, false);
    return unsubscribedPage;
  }

  /**
   * Returns the id of the account that an unsubscribe link was sent to.
   *
   * @throws NotFoundException
   */
  private async accountIdForToken(token: string): Promise<string> {
    // The links of 0.1.0 are `<account id>.<token>`, and were not stored.
    const [, id, proof] = /^([0-9a-f-]{36})\.([\w-]{43})$/.exec(token) ?? [];
    if (id && proof && this.tokens.rebuild('unsubscribe', id, tokenDigest(proof))) return id;
    const [link] = await this.dataSource.query<{ accountId: string }[]>(
      'SELECT account_id AS "accountId" FROM unsubscribe_links WHERE token_digest = $1',
      [tokenDigest(token)],
    );
    if (!link) throw new NotFoundException('This link is incomplete, or its account was deleted. Copy the whole link.');
    return link.accountId;
  }
}
