import { generateKeyPairSync, type KeyObject } from 'node:crypto';
import { createLocalJWKSet } from 'jose';
import type { SigningAlgorithm, SigningKey } from 'nest-deliveries/backchannel-logout';
import type { Trust } from '../../support/relying-party';
import type { PublishedKey } from './strict-checker';

export const issuer = 'https://accounts.example';

const pairs: Record<SigningAlgorithm, () => { privateKey: KeyObject; publicKey: KeyObject }> = {
  RS256: () => generateKeyPairSync('rsa', { modulusLength: 2_048 }),
  ES256: () => generateKeyPairSync('ec', { namedCurve: 'P-256' }),
  EdDSA: () => generateKeyPairSync('ed25519'),
};

/** An issuer with one key per algorithm: the published keys and the current signing keys. */
export class Issuer {
  private readonly keys = new Map<SigningAlgorithm, { signing: SigningKey; published: PublishedKey }>();
  private made = 0;

  constructor(algorithms: readonly SigningAlgorithm[] = ['ES256', 'EdDSA', 'RS256']) {
    for (const alg of algorithms) this.rotate(alg);
  }

  /** Replaces the signing key of this algorithm and stops publishing the old one. */
  rotate(alg: SigningAlgorithm): void {
    const { privateKey, publicKey } = pairs[alg]();
    const kid = `${alg}-${++this.made}`;
    const published = { ...publicKey.export({ format: 'jwk' }), kid, alg };
    this.keys.set(alg, { signing: { kid, alg, privateKey }, published });
  }

  readonly signingKeys = (): SigningKey[] => [...this.keys.values()].map(({ signing }) => signing);

  get jwks(): PublishedKey[] {
    return [...this.keys.values()].map(({ published }) => published);
  }

  trust(clientId: string): Trust {
    const keys: Trust['keys'] = (header, token) => createLocalJWKSet({ keys: this.jwks })(header, token);
    return { issuer, clientId, keys };
  }
}
