import { Controller, Get, Header, HttpCode, NotFoundException, Param, Post } from '@nestjs/common';
import { ApiNotFoundResponse, ApiOkResponse, ApiTags } from '@nestjs/swagger';
import { DataSource } from 'typeorm';
import { LinkTokens, tokenDigest } from '../links/link-tokens';
import { page } from '../pages/page';

/**
 * One-click unsubscribe (RFC 8058): mail clients send a POST, without cookies or confirmation. GET only shows a button,
 * since link scanners open every link in an email.
 */
@ApiTags('announcements')
@Controller('unsubscribe')
export class UnsubscribeController {
  constructor(
    private readonly dataSource: DataSource,
    private readonly tokens: LinkTokens,
  ) {}

  @Get(':token')
  @Header('content-type', 'text/html; charset=utf-8')
  @Header('referrer-policy', 'no-referrer')
  @ApiOkResponse({ description: 'A page with a button. This request changes nothing.' })
  @ApiNotFoundResponse({ description: 'The link is invalid.' })
  async show(@Param('token') token: string): Promise<string> {
    await this.accountIdForToken(token);
    return page(
      'Announcements by email',
      '<p>Announcements will still appear in your inbox.</p>',
      '<form method="post"><input type="hidden" name="List-Unsubscribe" value="One-Click"><button>Unsubscribe</button></form>',
    );
  }

  @Post(':token')
  @HttpCode(200)
  @Header('content-type', 'text/html; charset=utf-8')
  @Header('referrer-policy', 'no-referrer')
  @ApiOkResponse({ description: 'Unsubscribed from all announcements by email, except essential ones.' })
  @ApiNotFoundResponse({ description: 'The link is invalid.' })
  async unsubscribe(@Param('token') token: string): Promise<string> {
    const accountId = await this.accountIdForToken(token);
    await this.dataSource.query('UPDATE accounts SET announcements_by_email = false WHERE id = $1', [accountId]);
    return page(
      'You are unsubscribed',
      '<p>Announcements still appear in your inbox, where you can also subscribe again.</p>',
    );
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
