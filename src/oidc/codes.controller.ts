import {
  BadRequestException,
  Body,
  Controller,
  Header,
  HttpCode,
  Post,
  UnauthorizedException,
  UseGuards,
} from '@nestjs/common';
import {
  ApiBadRequestResponse,
  ApiBearerAuth,
  ApiBody,
  ApiCreatedResponse,
  ApiOkResponse,
  ApiProperty,
  ApiTags,
  ApiUnauthorizedResponse,
} from '@nestjs/swagger';
import { randomBytes, timingSafeEqual } from 'node:crypto';
import { DataSource } from 'typeorm';
import { requiredText } from '../input/required-text';
import { tokenDigest } from '../links/link-tokens';
import { SessionGuard, SignedIn, type Session } from '../sessions/session.guard';
import { Issuer } from './issuer';

class Authorization {
  @ApiProperty({ example: 'shop' })
  clientId: string;

  @ApiProperty({ example: 'https://shop.example/callback' })
  redirectUri: string;
}

class AuthorizationCode {
  @ApiProperty({ description: 'Valid once, for a minute' })
  code: string;
}

/** The body of a request that redeems a code. RFC 6749, section 4.1.3, defines the names. */
class TokenRequest {
  @ApiProperty()
  code: string;

  @ApiProperty({ example: 'shop' })
  client_id: string;

  @ApiProperty()
  client_secret: string;

  @ApiProperty({ example: 'https://shop.example/callback' })
  redirect_uri: string;
}

class Tokens {
  @ApiProperty()
  id_token: string;
}

/** The account (`sub`) and the session (`sid`) that an authorization code was issued for. */
interface SessionOfCode {
  readonly sub: string;
  readonly sid: string;
}

/** Authorization codes, reduced to what the demo needs: the signed-in user approves, and the client redeems. */
@ApiTags('oidc')
@Controller('oidc')
export class CodesController {
  constructor(
    private readonly dataSource: DataSource,
    private readonly issuer: Issuer,
  ) {}

  @Post('authorize')
  @ApiBearerAuth()
  @UseGuards(SessionGuard)
  @ApiBody({ type: Authorization })
  @ApiCreatedResponse({ type: AuthorizationCode })
  @ApiBadRequestResponse({ description: 'There is no such client, or its registered address differs.' })
  async authorize(@SignedIn() { id }: Session, @Body() body: unknown): Promise<AuthorizationCode> {
    const input = body as Partial<Authorization> | undefined;
    const clientId = requiredText('clientId', input?.clientId, /^.{1,40}$/, 'the id of a client');
    const redirectUri = requiredText('redirectUri', input?.redirectUri, /^.{1,2000}$/, 'the registered address');
    const code = randomBytes(32).toString('base64url');
    const inserted = await this.dataSource.query<unknown[]>(
      `INSERT INTO authorization_codes (digest, client_id, session_id, redirect_uri, expires_at)
       SELECT $1, c.id, $2, c.redirect_uri, clock_timestamp() + interval '1 minute'
         FROM oidc_clients c WHERE c.id = $3 AND c.redirect_uri = $4
       RETURNING client_id`,
      [tokenDigest(code), id, clientId, redirectUri],
    );
    if (inserted.length === 0) throw new BadRequestException('No client with this id has registered this redirectUri.');
    return { code };
  }

  @Post('token')
  @HttpCode(200)
  @Header('cache-control', 'no-store')
  @ApiBody({ type: TokenRequest })
  @ApiOkResponse({ type: Tokens })
  @ApiUnauthorizedResponse({ description: 'The client’s secret is wrong.' })
  @ApiBadRequestResponse({ description: 'The code was used, has expired, or belongs to another client.' })
  async redeem(@Body() body: unknown): Promise<Tokens> {
    const input = body as Partial<TokenRequest> | undefined;
    const requiredField = (name: keyof TokenRequest): string =>
      requiredText(name, input?.[name], /^.{1,2000}$/, 'a string');
    const clientId = requiredField('client_id');
    await this.requireSecret(clientId, requiredField('client_secret'));
    const session = await this.redeemCode(tokenDigest(requiredField('code')), clientId, requiredField('redirect_uri'));
    if (!session) throw new BadRequestException('The code was used, has expired, or belongs to another client.');
    return { id_token: await this.issuer.idToken({ clientId, ...session }) };
  }

  /**
   * Redeems a code in one statement, so that it can only be used once. A trigger records that the client holds tokens.
   * The statement locks the session before the code, in the same order as ending a session does. So either the end of
   * the session waits and the client is notified of it, or the session has already ended and the client gets no
   * tokens.
   */
  private async redeemCode(digest: Buffer, clientId: string, redirectUri: string): Promise<SessionOfCode | undefined> {
    const [[session]] = await this.dataSource.query<[SessionOfCode[], number]>(
      `WITH held AS MATERIALIZED (
         SELECT s.id, s.account_id FROM authorization_codes c JOIN sessions s ON s.id = c.session_id
          WHERE c.digest = $1 AND s.expires_at > now()
            FOR KEY SHARE OF s
       )
       UPDATE authorization_codes c SET redeemed_at = clock_timestamp() FROM held
        WHERE c.digest = $1 AND c.session_id = held.id AND c.client_id = $2 AND c.redirect_uri = $3
          AND c.redeemed_at IS NULL AND c.expires_at > now()
       RETURNING held.account_id AS sub, held.id AS sid`,
      [digest, clientId, redirectUri],
    );
    return session;
  }

  private async requireSecret(clientId: string, secret: string): Promise<void> {
    const [client] = await this.dataSource.query<{ secret_digest: Buffer }[]>(
      'SELECT secret_digest FROM oidc_clients WHERE id = $1',
      [clientId],
    );
    if (client && timingSafeEqual(client.secret_digest, tokenDigest(secret))) return;
    throw new UnauthorizedException('client_id or client_secret is wrong.');
  }
}
