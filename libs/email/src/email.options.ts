import { X509Certificate } from 'node:crypto';
import { resolve } from 'node:path';
import { types } from 'node:util';
import type { Delivery } from '../../deliveries/src';
import {
  byDefault,
  count,
  declaredDefaults,
  deliveriesOption,
  duration,
  flag,
  type Given,
  isObject,
  like,
  numberLike,
  OptionPath,
  required,
  type Resolved,
  type Rule,
  secretLike,
  text,
} from '../../options/src';
import { domainOf } from './compose/address';
import { addressRule, senderRule } from './compose/sender-option';
import { languageTag } from './compose/language';
import type { EmailKind } from './compose/email-kind';
import { EmailOptionsError } from './errors';
import { mailerOf } from './transports/nodemailer-transport';
import { createKeyAdvice, encryptionKeysRule } from './queue/email-keys';
import { dkim } from './smtp/dkim';
import { readRelayUrl, type RelayAddress } from './smtp/relay-url';
import type { OAuth2Login } from './smtp/oauth2';
import type { EmailTransport } from './transport';

/** Checks the option `kinds`: a list of message kinds with different names. */
const kinds: Rule<readonly EmailKind[], readonly EmailKind[]> = {
  read(value, at) {
    const advice = 'Write kinds: [receipt, …] with the results of emailKind()';
    if (!Array.isArray(value)) return at.refuse(value, 'must be the list of all message kinds', advice);
    if (!value.every(isKind)) return at.refuse(value, 'must contain only message kinds', advice);
    const names = value.map(({ name }) => name);
    const duplicateName = names.find((name, index) => names.indexOf(name) !== index);
    if (duplicateName === undefined) return value;
    const rule = `has "${duplicateName}" twice, and both would have the same templates`;
    return at.refuse(value, rule, 'Rename or remove one of them');
  },
};

const isKind = (kind: unknown): kind is EmailKind => {
  const { name, fields } = Object(kind) as Partial<Record<string, unknown>>;
  return typeof name === 'string' && typeof fields === 'object' && fields !== null;
};

/** Checks the option `ca`, and returns its certificates as clean PEM. */
const certificatesRule: Rule<string, string> = {
  read(value, at) {
    try {
      // Environment variables often have `\n` for line breaks. X509Certificate reads only the first certificate of a
      // text.
      const [, ...blocks] = String(value)
        .replaceAll(/(?:\\r)?\\n/g, '\n')
        .split('-----BEGIN ');
      const found = blocks.filter((block) => /^[A-Z0-9 ]*CERTIFICATE-----/.test(block));
      return (found.length > 0 ? found : [''])
        .map((block) => new X509Certificate(`-----BEGIN ${block}`).toString())
        .join('');
    } catch {
      const advice = "Write ca: readFileSync('authority.pem', 'utf8')";
      return at.refuse(typeof value, 'must be a certificate in PEM', advice);
    }
  },
};

/** Checks the option `url`, and parses it into the relay's address and login. */
const relayUrlRule: Rule<string | undefined, RelayAddress | undefined> = {
  // Treat an empty environment variable as unset.
  read: (value) => (value === '' ? undefined : readRelayUrl(value as string)),
};

/** Checks the option `language`, and returns its canonical tag. */
const language: Rule<string, string> = {
  read: (value, at) =>
    languageTag(value) ?? at.refuse(value, 'must be a language tag', "Write language: 'de' or 'pt-BR'"),
};

/** Checks that the option `oauth2` has a user and a way to get a token. */
const oauth2 = secretLike<OAuth2Login>(
  (login: Partial<OAuth2Login>) =>
    typeof login.user === 'string' &&
    Boolean(login.user && (login.refreshToken || login.privateKey || login.accessToken || login.provisionCallback)),
  'must have a user, and a refreshToken, privateKey, accessToken or provisionCallback',
  'Write oauth2: { user, clientId, clientSecret, refreshToken }',
);

/** The rule, default and documentation of each option of `EmailModule`, except `deliveries`. */
const moduleOptions = {
  /**
   * The keys with which `EmailQueue` encrypts emails: `id:base64` pairs, separated by commas. The first one encrypts.
   * Default: none.
   */
  encryptionKeys: encryptionKeysRule,
  /**
   * URL of the relay: `smtp://user:password@host:587` (STARTTLS) or `smtps://…:465`, without a path or query. If no
   * process has it, `transport` or `MailerModule`, emails are cancelled. Default: none.
   */
  url: relayUrlRule,
  /**
   * Sends instead of a relay: `nestMail(mailer)`, `nodemailerTransport(transporter)` or your own. Default: the relay in
   * `url`.
   */
  transport: secretLike<EmailTransport>(
    (value: Partial<EmailTransport>) =>
      typeof value.send === 'function' && !('sendMail' in value) && !('render' in value),
    'must be an EmailTransport',
    'Wrap a mailer in nestMail(…) or nodemailerTransport(…)',
  ),
  /** Logs in to the relay with OAuth2 instead of a password: the OAuth2 options of nodemailer. Default: none. */
  oauth2,
  /**
   * The sender, `{ name, address }` or `'Name <address>'`, whose domain is used in the `Message-ID`.
   * `@nestjs-modules/mailer` keeps its own default. Default: none; required with `url` or `kinds`.
   */
  from: required(senderRule),
  /** The envelope sender, which gets the bounces. Default: the address in `from`. */
  returnPath: addressRule("Write returnPath: 'bounces@example.com'"),
  /**
   * Signs the emails that go to `url`: `{ domainName, keySelector, privateKey }`, with an RSA key in PEM. Your mailer
   * needs its own. Default: none.
   */
  dkim,
  /** The kinds of emails that the module renders from checked templates. Default: none. */
  kinds: required(kinds),
  /** The folder with the templates. Default: `'templates/email'` in the working directory. */
  templates: byDefault('templates/email', text(/./, 'must be the path of a folder', 'Leave it out for the default')),
  /** The language of the templates that have none in their name. */
  language: byDefault('en', language),
  /** Maximum size of all attachments of a queued email or an email of a kind, in bytes before encoding. */
  attachmentLimit: byDefault(20_971_520, count(1, 104_857_600)),
  /**
   * Sends options of `sendMail` that have several addresses in one string. Typed text can then add a recipient.
   * Default: such an email fails.
   */
  allowAddressLists: flag,
  /**
   * Maximum number of emails per second, for all channels and processes together, up to 1,000. `30 / 60` is 30 a
   * minute. Default: no limit.
   */
  perSecond: numberLike(
    (value) => value >= 0.000_01 && value <= 1_000,
    'must be a number from 0.00001 to 1000',
    'Write perSecond: 30 / 60 for 30 a minute',
  ),
  /**
   * `(error, delivery) => void`: gets the transport's own error for each failed attempt and each refused recipient, and
   * the error of an email that can't be built. Its text can quote an address. Default: none.
   */
  onSendError: like<(error: any, delivery: Delivery<any, any>) => unknown>(
    (value) => typeof value === 'function',
    'must be a function',
    'Write onSendError: (error) => Logger.warn(error.message)',
  ),
  /** Matches further replies with which your relay refuses the account, and not the email. Default: none. */
  accountReplies: like<RegExp>(
    types.isRegExp,
    'must be a regular expression',
    'Write accountReplies: /out of credits/i',
  ),
  /**
   * Names of your own channels that use this relay. They are paused together with `email.handlers` while it refuses the
   * login or the account.
   */
  channels: byDefault(
    ['email'],
    like<readonly string[]>(
      (names) => Array.isArray(names) && names.length > 0 && names.every((name) => typeof name === 'string' && name),
      'must be a list of at least one channel name',
      "Write channels: ['email']",
    ),
  ),
  /**
   * Require TLS before sending a password or an email. With a login, it can only be turned off on loopback. Default:
   * on, unless the relay is on loopback.
   */
  requireTls: flag,
  /** Certificates (PEM) of private authorities to trust instead of the public ones. Default: the public authorities. */
  ca: certificatesRule,
  /** The host name sent in EHLO. Default: the domain of `from`. */
  ehloName: text(
    /^(?:[\w-]+(?:\.[\w-]+)*|\[[\w.:]+\])$/,
    'must be a host name, or an address in brackets',
    "Write ehloName: 'mail.example.com'",
  ),
  /**
   * Maximum number of emails that a process hands to one transport at once, 1 to 1,000. The channels share them, and
   * the last free one is kept for a channel that has none.
   */
  connections: byDefault(20, count(1, 1_000)),
  /** How long to wait for the connection and the greeting of the relay. Each later reply may take ten minutes. */
  timeout: byDefault('10s', duration(100, '10m')),
  /**
   * How long an email stays in flight after `sendTimeout` while its transport still holds it. Then it fails with
   * `no_answer`.
   */
  answerTimeout: byDefault('15m', duration(100, '1d')),
  /** How often to test the relay or provider while it is paused. */
  probeInterval: byDefault('20s', duration(100, '1h')),
};

/** The rules of all options of `EmailModule`. */
export const emailOptions: typeof moduleOptions & typeof deliveriesOption = { ...moduleOptions, ...deliveriesOption };

/** Options of `EmailModule.forRoot`. Durations are milliseconds or strings such as `'10s'`. */
export interface EmailOptions extends Given<typeof emailOptions> {}

/** The checked options of `EmailModule`, with their defaults. Durations are in ms. */
export interface ResolvedEmailOptions extends Omit<
  Resolved<typeof emailOptions>,
  'url' | 'deliveries' | 'requireTls' | 'ehloName'
> {
  readonly relay: RelayAddress | undefined;
  readonly requireTls: boolean;
  readonly ehloName: string;
  /** Whether the option `kinds` was given, even as an empty list. */
  readonly hasKinds: boolean;
  /** Set if `from` is a placeholder, because the option was `omitted` or its value is `empty`. */
  readonly missingSender?: 'omitted' | 'empty' | undefined;
}

// `encryptionKeys: undefined` stops the start, so it must not be among the defaults, which applications may spread.
const { encryptionKeys: _withoutDefault, ...optionsWithDefaults } = emailOptions;

/** The default of each option, as you would write it. Undefined for options without a fixed default. */
export const emailOptionDefaults = declaredDefaults(optionsWithDefaults);

/** Reads the options of `EmailModule`, and throws errors that name the module and the option. */
const optionPath = new OptionPath('EmailModule', EmailOptionsError);

/** The options that apply to the application's mailer too. `attachmentLimit` does only for queued emails. */
type MailerOptionName =
  | 'encryptionKeys'
  | 'attachmentLimit'
  | 'allowAddressLists'
  | 'perSecond'
  | 'onSendError'
  | 'accountReplies'
  | 'channels'
  | 'connections'
  | 'timeout'
  | 'answerTimeout'
  | 'probeInterval'
  | 'deliveries';

/** Options of `EmailModule.forRoot` if only the application's `MailerService` sends. */
export type MailerOnlyOptions = Pick<EmailOptions, MailerOptionName>;

/** Options of `EmailModule.forRoot` for software whose operator may have set no relay or no sender. */
export type OptionalTransportOptions = MailerOnlyOptions & {
  readonly transport: EmailTransport | undefined;
  readonly from?: string | { readonly name?: string | undefined; readonly address: string | undefined } | undefined;
};

/** The settings of the relay in `url`. A mailer or a transporter has its own. */
const relayOptionNames = ['dkim', 'oauth2', 'requireTls', 'ca', 'ehloName'] as const;

/** Options of `EmailModule.forRoot` without `kinds`, whose emails `transport` or the relay in `url` sends. */
export type OptionsWithoutKinds = MailerOnlyOptions &
  Pick<EmailOptions, 'from' | 'returnPath'> &
  (
    | Required<Pick<EmailOptions, 'transport'>>
    | ({ readonly url: string | undefined } & Pick<EmailOptions, (typeof relayOptionNames)[number]>)
  );

/** Removes an option from each member of a union. */
export type Without<Options, Name extends string> = Options extends unknown ? Omit<Options, Name> : never;

/** Options of `EmailModule.forRoot` whose sender is a text, such as `'Shop <shop@example.com>'`. */
export type OptionsWithSenderText = Without<EmailOptions | OptionsWithoutKinds, 'from'> & {
  readonly from: string;
};

/** Stands for the required option `from` where each email or the mailer brings the sender. */
const placeholderSender = { name: 'None', address: 'none@localhost' };

/**
 * Checks the options of `EmailModule` and fills in their defaults.
 *
 * @throws EmailOptionsError that names the option and the rule, and says what to do
 */
export function resolveEmailOptions(options: EmailOptions | MailerOnlyOptions): ResolvedEmailOptions {
  const given: Partial<EmailOptions> = isObject(options) ? options : {};
  if ('encryptionKeys' in given && given.encryptionKeys === undefined) {
    optionPath.at('encryptionKeys').refuseSecret('is undefined', createKeyAdvice);
  }
  const hasKinds = given.kinds !== undefined;
  if (!hasKinds) refuseUnusedOptions(given);
  const missingSender = hasKinds ? undefined : findMissingSender(given);
  const completed = hasKinds || !isObject(options) ? options : completeWithoutKinds(given, missingSender !== undefined);
  const { url: relay, deliveries: _early, ...read } = optionPath.read(emailOptions, completed);
  if (read.requireTls === false && relay && !relay.loopback && !relay.secure && (relay.auth ?? read.oauth2)) {
    const rule =
      'can be off only for a relay on loopback or without a login, because the login would be sent unencrypted';
    optionPath.at('requireTls').refuse(false, rule, 'Leave it out, or remove the login');
  }
  if (read.dkim && read.transport) {
    optionPath
      .at('dkim')
      .refuse(typeof read.dkim, 'cannot be combined with transport', 'Let the transport or its provider sign');
  }
  if (relay && read.transport) {
    optionPath.at('transport').refuse(read.transport, 'cannot be combined with url', 'Remove one of them');
  }
  if (relay?.auth && read.oauth2) {
    optionPath
      .at('oauth2')
      .refuse(read.oauth2, 'cannot be combined with a password in url', 'Remove the user and password from url');
  }
  return {
    ...read,
    relay,
    hasKinds,
    missingSender,
    templates: resolve(read.templates),
    requireTls: read.requireTls ?? !relay?.loopback,
    ehloName: read.ehloName ?? domainOf(read.from.address),
  };
}

/** Refuses the options that would have no effect in a module without `kinds`. */
function refuseUnusedOptions(options: Partial<EmailOptions>): void {
  const refuseAny = (names: readonly (keyof EmailOptions)[], rule: string, advice: string): void => {
    // An empty environment variable counts as unset, and an application may spread the defaults.
    const isSet = (name: keyof EmailOptions): boolean =>
      ![undefined, '', (emailOptionDefaults as Partial<EmailOptions>)[name]].includes(options[name]);
    const name = names.find(isSet);
    if (name) optionPath.at(name).refuseSecret(rule, advice);
  };
  refuseAny(['templates', 'language'], 'needs the option kinds', 'Remove it');
  if ('url' in options) return;
  const advice = 'Remove it, and set this in the transport of your mailer, or in createTransport(…)';
  refuseAny(relayOptionNames, 'applies only to the relay in url', advice);
  if ('transport' in options) return;
  refuseAny(
    ['from', 'returnPath'],
    'needs url, transport or kinds',
    'Remove it, and set it in the defaults of your mailer',
  );
}

const isBlank = (value: unknown): boolean => !value || (typeof value === 'string' && value.trim() === '');

/**
 * Says why a module without `kinds` has no sender, or returns undefined if it has or needs one. A transporter may have
 * its own default, and while email is off, a malformed sender must not stop the start.
 */
function findMissingSender(options: Partial<EmailOptions>): ResolvedEmailOptions['missingSender'] {
  const { url, transport, from } = options;
  if (!url && !transport) return 'omitted';
  const isEmpty = isBlank(from) || (isObject(from) && 'address' in from && isBlank(from.address));
  if (!isEmpty || !mailerOf(transport)) return undefined;
  return 'from' in options ? 'empty' : 'omitted';
}

/** Adds what the rules require to the options of a module without `kinds`. Its sender needs no name. */
function completeWithoutKinds(options: Partial<EmailOptions>, lacksSender: boolean): object {
  const { name, address = options.from } = Object(options.from) as Partial<Record<string, unknown>>;
  const sender = isBlank(name) ? address : options.from;
  const transport = options.transport || undefined;
  return { ...options, transport, from: lacksSender ? placeholderSender : sender, kinds: [] };
}

/**
 * Checks the option `deliveries`, which names a `DeliveriesModule`.
 *
 * @throws EmailOptionsError
 */
export function checkDeliveriesName(deliveries: string | undefined): void {
  optionPath.read(deliveriesOption, { deliveries });
}

/**
 * Checks the options returned by a factory.
 *
 * @throws EmailOptionsError also for options that must be given outside the factory
 */
export function resolveFactoryOptions(options: EmailOptions | MailerOnlyOptions): ResolvedEmailOptions {
  optionPath.refuseFromFactory(options, Object.keys(deliveriesOption));
  return resolveEmailOptions(options);
}
