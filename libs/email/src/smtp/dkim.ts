import { createPrivateKey } from 'node:crypto';
import { trimAndUnquote, nested, required, type Rule, text } from '../../../options/src';

/** Checks the DKIM key at startup, because nodemailer sends a message unsigned if it can't use the key. */
const rsaKeyRule: Rule<string, string> = {
  read(value, at) {
    try {
      // Environment variables often have `\n` for line breaks.
      const key = createPrivateKey(trimAndUnquote(String(value)).replaceAll(/(?:\\r)?\\n/g, '\n'));
      if (key.asymmetricKeyType === 'rsa') return key.export({ type: 'pkcs8', format: 'pem' }).toString();
    } catch {
      // Refused below.
    }
    return at.refuse(typeof value, 'must be a private RSA key in PEM', "Write readFileSync('dkim.pem', 'utf8')");
  },
};

/** Checks `domainName` and `keySelector` of the option `dkim`. */
const dnsNameRule = required(text(/^[\w-]+(?:\.[\w-]+)*$/, 'must be a DNS name', 'Use the one of your DKIM record'));

/** Checks the option `dkim`, whose fields have the same names as in nodemailer. */
export const dkim = nested({ domainName: dnsNameRule, keySelector: dnsNameRule, privateKey: required(rsaKeyRule) });

/**
 * The headers to sign, if present: those of RFC 4871, section 5.5, and of RFC 8058, which older versions of nodemailer
 * leave out.
 */
export const signedHeaders = [
  ['From', 'Sender', 'Reply-To', 'To', 'Cc', 'Subject', 'Date', 'Message-ID', 'In-Reply-To', 'References'],
  ['MIME-Version', 'Content-Type', 'Content-Transfer-Encoding', 'Content-ID', 'Content-Description'],
  ['Resent-Date', 'Resent-From', 'Resent-Sender', 'Resent-To', 'Resent-Cc', 'Resent-Message-ID'],
  ['List-Id', 'List-Help', 'List-Subscribe', 'List-Post', 'List-Owner', 'List-Archive'],
  ['List-Unsubscribe', 'List-Unsubscribe-Post'],
  // nodemailer 10 signs it too.
  ['OTP-Token'],
]
  .flat()
  .join(':');
