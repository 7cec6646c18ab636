import { Controller, Get } from '@nestjs/common';
import { ApiOkResponse, ApiTags } from '@nestjs/swagger';
import { Issuer } from './issuer';
import type { PublicJwk } from './signing-keys';

@ApiTags('oidc')
@Controller('.well-known')
export class DiscoveryController {
  constructor(private readonly issuer: Issuer) {}

  @Get('jwks.json')
  @ApiOkResponse({ description: 'The public keys for ID tokens and logout tokens (RFC 7517).' })
  jwks(): { keys: readonly PublicJwk[] } {
    return { keys: this.issuer.keys.published };
  }

  /** OpenID Connect Discovery 1.0, section 3, limited to the supported features. */
  @Get('openid-configuration')
  @ApiOkResponse({ description: 'The discovery document for clients.' })
  configuration(): Record<string, unknown> {
    const { name, url, keys } = this.issuer;
    return {
      issuer: name,
      authorization_endpoint: `${url}/oidc/authorize`,
      token_endpoint: `${url}/oidc/token`,
      jwks_uri: `${url}/.well-known/jwks.json`,
      response_types_supported: ['code'],
      subject_types_supported: ['public'],
      id_token_signing_alg_values_supported: [keys.current.alg],
      backchannel_logout_supported: true,
      backchannel_logout_session_supported: true,
    };
  }
}
