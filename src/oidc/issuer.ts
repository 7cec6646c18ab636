import { SignJWT } from 'jose';
import { SigningKeys } from './signing-keys';

/** The client and the subject of an ID token. */
export interface TokenSubject {
  readonly clientId: string;
  readonly sub: string;
  readonly sid: string;
}

/** The application as an OpenID provider. */
export class Issuer {
  /**
   * @param name the `iss` of all signed tokens
   * @param url the public URL of the provider's endpoints
   */
  constructor(
    readonly name: string,
    readonly url: string,
    readonly keys: SigningKeys,
  ) {}

  /** Returns an ID token that is valid for an hour. Its `sid` allows a logout token to refer to the session. */
  idToken({ clientId, sub, sid }: TokenSubject): Promise<string> {
    const { kid, alg, privateKey } = this.keys.current;
    return new SignJWT({ sid })
      .setProtectedHeader({ alg, kid, typ: 'JWT' })
      .setIssuer(this.name)
      .setAudience(clientId)
      .setSubject(sub)
      .setIssuedAt()
      .setExpirationTime('1h')
      .sign(privateKey);
  }
}
