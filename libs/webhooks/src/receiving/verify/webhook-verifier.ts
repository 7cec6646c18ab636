import { WebhookConfigurationError, WebhookSignatureError } from '../../core/errors';
import {
  byDefault,
  count,
  flag,
  type Given,
  like,
  oneOf,
  OptionPath,
  type Rule,
  secretLike,
  text,
} from '../../../../options/src';
import { type MessageSource, messageSourceOf } from '../../../../queue/src';
import { Redacted, staleTimestampErrors } from '../../core/sign/values';
import { hasHeader, WebhookSignature, WebhookSigningKey } from '../../core/sign/signing-key';
import { isVerifier, type StandardVerifier, verifyStandard } from '../../core/sign/standard';
import { type RoutedRequest, type VerifiedRequest, verifyCustom, type VerifyRequest } from './custom-scheme';
import { Refusal } from './refusal';
import { verifyGitHub, verifyStripe, withStandardNames } from './vendor-signatures';

/** A list of secrets. Its type allows `undefined`, so that `process.env.X` compiles, but that fails the startup. */
type SecretsRule = Rule<readonly (string | undefined)[], readonly string[]>;

const secretListRule = (isValid: (texts: readonly string[]) => boolean, rule: string): SecretsRule =>
  secretLike<readonly string[]>(
    (values) => Array.isArray(values) && values.every((value) => typeof value === 'string') && isValid(values),
    rule,
    'Check that the environment variable is set, without spaces around its value',
  );

/** Splits texts with several secrets of Stripe. It drops empty parts, because anyone could sign with one. */
const splitStripeSecrets = (texts: readonly string[]): string[] =>
  texts.flatMap((each) => each.match(/[^\s,]+/g) ?? []);

function areStripeSecrets(texts: readonly string[]): boolean {
  const secrets = splitStripeSecrets(texts);
  // Only empty texts are more likely a missing variable than an empty list.
  return secrets.length === 0 ? texts.length === 0 : secrets.every((secret) => /^whsec_./.test(secret));
}

/** GitHub's secrets are any text, so a comma may be part of one. */
const areGitHubSecrets = (texts: readonly string[]): boolean => texts.every((secret) => /^\S(.*\S)?$/.test(secret));

/** The option rules for one sender in the option `receive`. */
export const verifierOptions = {
  /**
   * Serves a route that verifies and stores the sender's requests, below the global prefix: `'hooks/stripe'`,
   * `'hooks/:tenant'`.
   */
  path: text(
    /^\/?([\w.~-]+|:[A-Za-z]\w*)(\/([\w.~-]+|:[A-Za-z]\w*))*\/?$/,
    'must be plain segments or parameters, separated by slashes',
    "Write, for example, path: 'hooks/stripe' or path: 'hooks/:tenant'",
  ),
  /** Keys of the scheme `rullst-v1`. Pass both the old and the new key during a rotation. */
  rullst: byDefault(
    [],
    secretLike<readonly WebhookSigningKey[]>(
      (keys) => Array.isArray(keys) && keys.every((key) => key instanceof WebhookSigningKey),
      'must be a list of signing keys',
      'Make each with new WebhookSigningKey(…)',
    ),
  ),
  /** Keys of Standard Webhooks: `StandardSecret` or `StandardPublicKey`. Also for Svix's `svix-*` headers. */
  standard: byDefault(
    [],
    secretLike<readonly StandardVerifier[]>(
      (keys) => Array.isArray(keys) && keys.every(isVerifier),
      'must be a list of keys that verify',
      'Make each with new StandardSecret(…) or new StandardPublicKey(…)',
    ),
  ),
  /** Signing secrets of Stripe endpoints: `whsec_…`. One text may have several, separated by commas. */
  stripe: byDefault([], secretListRule(areStripeSecrets, 'must be a list of signing secrets that begin with whsec_')),
  /** Secrets of GitHub webhooks. */
  github: byDefault([], secretListRule(areGitHubSecrets, 'must be a list of secrets')),
  /**
   * `'body'` treats equal bodies from GitHub as duplicates. That stops replays of a recorded request, but drops some
   * real events.
   */
  githubIds: byDefault('delivery', oneOf('delivery', 'body')),
  /**
   * Verifies any other scheme: `({ method, url, params, headers, body }) => ({ id, kind })`, which may be async. It
   * returns nothing for an invalid request.
   */
  verify: like<VerifyRequest<RoutedRequest>>(
    (value) => typeof value === 'function',
    'must be a function',
    'Write verify: ({ headers, body }) => …',
  ),
  /**
   * Consumes a broker: `rabbitMq({ url, queue })` or `jetStream({ url, stream, consumer })` from
   * `nest-deliveries/brokers`.
   */
  from: secretLike<{ readonly name: string; readonly address: string }>(
    (broker) => messageSourceOf(broker) !== undefined,
    'must be rabbitMq({ url, queue }) or jetStream({ url, stream, consumer })',
    'For a consumer of your own, write broker: true',
  ),
  /** Your own consumer passes the sender's messages to `store`, so the sender needs no keys. */
  broker: byDefault(false, flag),
  /** Maximum difference between the timestamp and this server's clock, in whole seconds: 1 to 300. Default: 300. */
  tolerance: byDefault(300, count(1, 300)),
  /** Maximum size of a body in bytes. Default: 1 MiB, and 32 MiB for your own calls of `store`. */
  limit: like<number>(
    (value) => Number.isInteger(value) && value >= 1,
    'must be a whole number of bytes, above 0',
    'Leave it out for 1 MiB',
  ),
};

/** The settings of one sender in the option `receive`. */
export interface WebhookVerifierOptions extends Given<typeof verifierOptions> {}

/** All schemes that can be verified. `custom` is that of the option `verify`. */
export type ReceivedScheme = 'rullst-v1' | 'standard' | 'stripe' | 'github' | 'custom';

/** A verified message. To compare `scheme` with any of them, write `ReceivedMessage<ReceivedScheme>`. */
export interface ReceivedMessage<Scheme extends ReceivedScheme = 'rullst-v1' | 'standard'> {
  /** The sender's name in the `receive` option. */
  readonly source: string;
  readonly scheme: Scheme;
  /**
   * An id that is the same on every attempt, for detecting duplicates. For GitHub, it is the SHA-256 of the body and
   * `X-GitHub-Delivery`.
   */
  readonly id: string;
  /** The kind of event. Undefined for Standard Webhooks, which has no header for it. */
  readonly kind?: string;
  /** The signed time in seconds since 1970, or the time of arrival for schemes that sign none. */
  readonly timestamp: number;
  /** The raw bytes that were signed. */
  readonly body: Uint8Array;
  /** The request's `Content-Type`, which most schemes don't sign. */
  readonly contentType?: string;
  /** The headers that the option `verify` returned. */
  readonly headers?: VerifiedRequest['headers'];
}

/**
 * A verified message, with the response that the option `verify` chose for it.
 *
 * @internal
 */
export interface Verification extends Pick<VerifiedRequest, 'reply'> {
  readonly message: ReceivedMessage;
}

/**
 * Verifies the signatures of one sender. It is stateless, so the same message passes again until its timestamp is too
 * old.
 */
export class WebhookVerifier extends Redacted {
  /** The maximum difference between a request's timestamp and this server's clock, in seconds. */
  readonly tolerance: number;
  /** The maximum size of a body, in bytes. */
  readonly limit: number;
  /** The maximum size of a body that the application passes to `store` itself, in bytes. @internal */
  readonly storeLimit: number;
  /**
   * Consumes the sender's broker, if it has one.
   *
   * @internal
   */
  readonly from: MessageSource | undefined;
  /**
   * The path of the module's route for this sender, with a leading slash and no trailing one.
   *
   * @internal
   */
  readonly path: string | undefined;
  /**
   * The HTTP methods of the module's route. Twilio and others can be set to use GET or PUT.
   *
   * @internal
   */
  readonly methods: readonly ('post' | 'put' | 'get')[];
  /** The keys of the scheme `rullst-v1`, by id. */
  readonly #rullst: ReadonlyMap<string, WebhookSigningKey>;
  /**
   * Whether requests can be verified. False for a sender whose messages only come from a broker.
   *
   * @internal
   */
  readonly hasKeys: boolean;
  /** The keys that verify Standard Webhooks signatures. */
  readonly #standard: readonly StandardVerifier[];
  /** The signing secrets of Stripe. */
  readonly #stripe: readonly string[];
  /** The secrets of GitHub webhooks. */
  readonly #github: readonly string[];
  /** Whether the id of a GitHub message includes the header `X-GitHub-Delivery`. */
  readonly #usesDelivery: boolean;
  /** The application's function from the option `verify`. */
  readonly #custom: VerifyRequest<RoutedRequest> | undefined;

  /** @throws WebhookConfigurationError */
  constructor(
    readonly source: string,
    options: WebhookVerifierOptions,
  ) {
    super();
    const optionPath = new OptionPath(`Receiver "${source}"`, WebhookConfigurationError);
    const read = optionPath.read(verifierOptions, options);
    const { path, rullst, standard, stripe, github, verify, broker, tolerance, limit } = read;
    this.tolerance = tolerance;
    this.limit = limit ?? 1_048_576;
    this.from = messageSourceOf(read.from);
    // The application has already accepted such a body, so only a size that endangers its workers is refused.
    this.storeLimit = limit ?? 32 * 1_048_576;
    this.path = path && `/${path.replaceAll(/^\/|\/$/g, '')}`;
    this.methods = verify ? ['post', 'put', 'get'] : ['post'];
    this.#rullst = new Map(rullst.map((key) => [key.id, key]));
    this.#standard = [...standard];
    this.#stripe = splitStripeSecrets(stripe);
    this.#github = [...github];
    this.#usesDelivery = read.githubIds === 'delivery';
    this.#custom = verify;
    this.hasKeys = rullst.length + standard.length + stripe.length + github.length > 0 || verify !== undefined;
    const refuse = (rule: string): never => {
      throw new WebhookConfigurationError(`Receiver "${source}": ${rule}`);
    };
    if (!this.hasKeys && path) refuse('path needs a key or verify, or anyone could send messages. Add one.');
    if (!this.hasKeys && !broker && !this.from) {
      refuse(
        'there must be at least one key. Add one to standard, stripe, github or rullst, or set verify, from or broker.',
      );
    }
    if (this.#rullst.size !== rullst.length) refuse('two keys of rullst have the same id. Give each its own.');
    if (rullst.some(({ offline }) => offline)) {
      refuse('an offline key (empty, or mock_…) verifies nothing. Use the one that the sender signs with.');
    }
  }

  /**
   * Verifies a request with the sender's keys, and returns its message. It doesn't call the option `verify`.
   *
   * @param rawHeaders Node's `request.rawHeaders`
   * @param body the raw bytes, at most `limit`
   * @param now in ms since 1970
   * @throws WebhookSignatureError for every kind of invalid request
   */
  verify(rawHeaders: readonly string[], body: Uint8Array, now = Date.now()): ReceivedMessage {
    if (this.#rullst.size > 0 && hasHeader(rawHeaders, 'rullst-webhook-signature')) {
      const signature = WebhookSignature.fromRawHeaders(rawHeaders);
      const key = this.#rullst.get(signature.keyId);
      if (!key) throw new WebhookSignatureError();
      key.verify(signature, body, now, this.tolerance);
      const { id, kind, timestamp } = signature;
      return { source: this.source, scheme: 'rullst-v1', id, kind, timestamp, body };
    }
    if (this.#stripe.length > 0 && hasHeader(rawHeaders, 'stripe-signature')) {
      return this.message('stripe', verifyStripe(this.#stripe, rawHeaders, body, now, this.tolerance), body);
    }
    if (this.#github.length > 0 && hasHeader(rawHeaders, 'x-hub-signature-256')) {
      return this.message('github', verifyGitHub(this.#github, rawHeaders, body, now, this.#usesDelivery), body);
    }
    if (this.#standard.length === 0) throw new WebhookSignatureError();
    const headers = withStandardNames(rawHeaders);
    return this.message('standard', verifyStandard(this.#standard, headers, body, now, this.tolerance), body);
  }

  /**
   * Verifies a request with the sender's keys, and falls back on the option `verify`.
   *
   * @throws Refusal
   * @internal
   */
  async verifyAny(rawHeaders: readonly string[], request: RoutedRequest): Promise<Verification> {
    try {
      return { message: this.verify(rawHeaders, request.body) };
    } catch (error) {
      if (!(error instanceof WebhookSignatureError)) throw error;
      if (!this.#custom) throw Refusal.unauthorized(refusalReason(error, rawHeaders));
    }
    const { id, kind, signedAt, headers, reply } = await verifyCustom(this.source, this.#custom, request);
    const now = Math.floor(Date.now() / 1_000);
    const timestamp = signedAt ?? now;
    if (!(Math.abs(now - timestamp) <= this.tolerance)) throw Refusal.unauthorized('timestamp');
    const message = this.message('custom', { id, kind, timestamp, ...(headers && { headers }) }, request.body);
    return { message, reply };
  }

  /** Builds the `ReceivedMessage` of a request that a scheme has verified. */
  private message(
    scheme: ReceivedScheme,
    verified: Pick<ReceivedMessage, 'id' | 'kind' | 'timestamp' | 'headers'>,
    body: Uint8Array,
  ): ReceivedMessage {
    return { source: this.source, scheme, ...verified, body } as ReceivedMessage;
  }

  protected describe(): string {
    return this.source;
  }
}

/**
 * Whether a request has a signature header of any scheme. It then probably comes from the real sender, whose key may be
 * configured under the wrong scheme.
 */
const isSigned = (rawHeaders: readonly string[]): boolean =>
  rawHeaders.some((name, index) => index % 2 === 0 && /signature|hmac/i.test(name));

/** Tells operators why a request failed verification. Its sender gets the same response in each case. */
function refusalReason(
  error: WebhookSignatureError,
  rawHeaders: readonly string[],
): 'timestamp' | 'signature' | 'unsigned' {
  if (staleTimestampErrors.has(error)) return 'timestamp';
  return isSigned(rawHeaders) ? 'signature' : 'unsigned';
}
