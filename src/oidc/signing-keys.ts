import { createPrivateKey, createPublicKey, type JsonWebKey } from 'node:crypto';
import type { SigningKey } from 'nest-deliveries/backchannel-logout';
import type { PrivateJwk } from '../secrets';

/** The public part of a signing key, as `/.well-known/jwks.json` lists it. */
export type PublicJwk = JsonWebKey & { readonly kid: string; readonly alg: string; readonly use: 'sig' };

/** The keys that sign ID tokens and logout tokens, and their public parts. */
export class SigningKeys {
  readonly current: SigningKey;
  readonly published: readonly PublicJwk[];

  /** @param keys the first one signs. The others are old or future keys, which are also published */
  constructor(keys: readonly PrivateJwk[]) {
    const first = keys[0]!;
    this.current = { kid: first.kid, alg: first.alg, privateKey: importPrivateKey(first) };
    this.published = keys.map((jwk) => ({
      ...createPublicKey(importPrivateKey(jwk)).export({ format: 'jwk' }),
      kid: jwk.kid,
      alg: jwk.alg,
      use: 'sig',
    }));
  }
}

const importPrivateKey = (jwk: PrivateJwk) => createPrivateKey({ key: jwk, format: 'jwk' });
