import 'reflect-metadata';
import {
  AuthorityKeyIdentifierExtension,
  BasicConstraintsExtension,
  cryptoProvider,
  ExtendedKeyUsage,
  ExtendedKeyUsageExtension,
  KeyUsageFlags,
  KeyUsagesExtension,
  SubjectAlternativeNameExtension,
  SubjectKeyIdentifierExtension,
  X509CertificateGenerator,
} from '@peculiar/x509';
import { KeyObject, randomBytes, webcrypto } from 'node:crypto';
import { isIP } from 'node:net';

// Import reflect-metadata first: the certificate library needs it while loading.

/** The certificate of a TLS test server, in PEM, as `tls.createServer` accepts it. */
export interface TestCertificate {
  /** The leaf certificate, signed by the authority. */
  certificate: string;
  /** Its private key, PKCS #8. */
  key: string;
}

export interface IssueOptions {
  /** DNS names and IP addresses (IPv6 without brackets) that go into the subject alternative names. */
  hosts: string[];
  /** Default: five minutes ago, to tolerate a clock that is slightly behind. */
  notBefore?: Date;
  /** Default: in one day. Use a past date for an expired certificate. */
  notAfter?: Date;
  /** Whether the certificate signs itself, and not the authority. Default: false. */
  isSelfSigned?: boolean;
}

/** A certificate authority for local TLS receivers. Its key is only kept in memory. */
export interface TestCa {
  /** The authority's own certificate, which clients must trust. */
  certificate: string;
  issue(options: IssueOptions): Promise<TestCertificate>;
}

const P256 = { name: 'ECDSA', namedCurve: 'P-256', hash: 'SHA-256' };
const MINUTE = 60_000;
const DAY = 24 * 60 * MINUTE;

/** Creates an authority with a new P-256 key, valid for one day. */
export async function createTestCa(): Promise<TestCa> {
  cryptoProvider.set(webcrypto);
  const keys = await newKeys();
  const name = `CN=nest-deliveries test authority ${randomBytes(4).toString('hex')}`;
  const certificate = await X509CertificateGenerator.createSelfSigned({
    serialNumber: serialNumber(),
    name,
    notBefore: new Date(Date.now() - 5 * MINUTE),
    notAfter: new Date(Date.now() + DAY),
    keys,
    signingAlgorithm: P256,
    extensions: [
      new BasicConstraintsExtension(true, 0, true),
      new KeyUsagesExtension(KeyUsageFlags.keyCertSign | KeyUsageFlags.cRLSign, true),
      await SubjectKeyIdentifierExtension.create(keys.publicKey),
    ],
  });

  return {
    certificate: certificate.toString('pem'),
    async issue({ hosts, notBefore, notAfter, isSelfSigned }) {
      const leaf = await newKeys();
      const subject = 'CN=nest-deliveries test receiver';
      const signer = isSelfSigned ? leaf : keys;
      const issued = await X509CertificateGenerator.create({
        serialNumber: serialNumber(),
        subject,
        issuer: isSelfSigned ? subject : name,
        notBefore: notBefore ?? new Date(Date.now() - 5 * MINUTE),
        notAfter: notAfter ?? new Date(Date.now() + DAY),
        publicKey: leaf.publicKey,
        signingKey: signer.privateKey,
        signingAlgorithm: P256,
        extensions: [
          new BasicConstraintsExtension(false, undefined, true),
          new KeyUsagesExtension(KeyUsageFlags.digitalSignature, true),
          new ExtendedKeyUsageExtension([ExtendedKeyUsage.serverAuth]),
          // Clients compare the host only with these names, not with the common name (RFC 9525).
          new SubjectAlternativeNameExtension(hosts.map((host) => ({ type: isIP(host) ? 'ip' : 'dns', value: host }))),
          await AuthorityKeyIdentifierExtension.create(signer.publicKey),
        ],
      });
      return { certificate: issued.toString('pem'), key: pem(leaf.privateKey) };
    },
  };
}

async function newKeys(): Promise<webcrypto.CryptoKeyPair> {
  return await webcrypto.subtle.generateKey(P256, true, ['sign', 'verify']);
}

function pem(privateKey: webcrypto.CryptoKey): string {
  return KeyObject.from(privateKey).export({ type: 'pkcs8', format: 'pem' }).toString();
}

/** A random positive number, as RFC 5280 section 4.1.2.2 requires: the top bit of the first byte is 0. */
function serialNumber(): string {
  const bytes = randomBytes(16);
  bytes[0] = (bytes[0]! & 0x7f) | 0x40;
  return bytes.toString('hex');
}
