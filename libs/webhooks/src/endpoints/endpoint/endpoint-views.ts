import type { WebhookAttempt } from '../message/message-views';
import type { EndpointCondition } from './condition';
import type { ShownSecrets } from './secrets';
import type { EndpointScheme } from './secrets';

/**
 * Why an endpoint is disabled:
 *
 * - `manual`: by a call of `disable`
 * - `gone`: it answered 410
 * - `failing`: no request succeeded for five days, or as long as the option `endpoints.disableAfter` says
 */
export type DisabledReason = 'manual' | 'gone' | 'failing';

/** A receiver that a tenant registered. */
export interface WebhookEndpoint {
  readonly id: string;
  /** The receiver's URL. `undefined` if its storage key is missing from the keyring. */
  readonly url: string | undefined;
  readonly description: string | undefined;
  readonly metadata: Readonly<Record<string, string>>;
  /** The event types and patterns that it subscribes to; `'*'` for all. */
  readonly eventTypes: '*' | readonly string[];
  /** Names of the custom headers. Their values can't be read. */
  readonly headerNames: readonly string[];
  /** Maximum number of requests per second; `undefined` for no limit. */
  readonly perSecond: number | undefined;
  /** Whether messages with the same subject are sent in order. */
  readonly ordered?: boolean;
  /** How requests are signed. Empty if the `headers` of the endpoint's format sign them. */
  readonly schemes: readonly EndpointScheme[];
  /** The name of its format in `endpoints.formats`, if it has one. */
  readonly format?: string;
  /** Identifies the current secret, without revealing it. */
  readonly secretId: string | undefined;
  /** When the last secret from before a rotation expires, if one still signs. */
  readonly oldSecretsExpireAt?: Date | undefined;
  readonly status: 'enabled' | 'disabled';
  readonly disabledReason: DisabledReason | undefined;
  readonly disabledAt: Date | undefined;
  /** The first failure since the last success. */
  readonly failingSince: Date | undefined;
  /** When it will be disabled, unless a request succeeds before. */
  readonly disablesAt: Date | undefined;
  readonly createdAt: Date;
}

/** An endpoint with its attempts of the last 24 hours. */
export interface EndpointSummary extends WebhookEndpoint {
  readonly recent: {
    readonly accepted: number;
    readonly failed: number;
    /** Whether only the newest 1,000 attempts were counted. */
    readonly capped: boolean;
  };
  readonly lastAttempt: WebhookAttempt | undefined;
  readonly condition: EndpointCondition;
}

/** The settings of an endpoint. */
export interface EndpointSettings {
  /** A public HTTPS URL, on port 443 or 8443. Stored encrypted. */
  readonly url: string;
  /** Names from the catalogue and patterns such as `order.*`, or `'*'` for all events. Default: `'*'`. */
  readonly eventTypes?: '*' | readonly string[];
  /** A label of at most 200 characters. */
  readonly description?: string;
  /** Your own data about the endpoint: at most 20 entries and 2 KiB. */
  readonly metadata?: Readonly<Record<string, string>>;
  /** Sent with each request: at most 20 headers and 4 KiB. Stored encrypted. */
  readonly headers?: Readonly<Record<string, string>>;
  /** Maximum number of requests per second, from 0.1 to 1,000. */
  readonly perSecond?: number;
  /** Sends messages with the same `subject` one at a time, in commit order. Default: false. */
  readonly ordered?: boolean;
}

/** What `create` takes to register an endpoint. */
export interface NewEndpoint extends EndpointSettings, Repeatable {
  /** A new UUID. Repeating the call with the same id creates nothing. Default: generated. */
  readonly id?: string;
  /**
   * An existing secret that receivers already know: `whsec_…`. If the format has `headers`, it is any text of up to
   * 1,024 characters, and `''` for none. Default: generated.
   */
  readonly secret?: string;
  /** How requests are signed. Leave it out if the format has `headers`. Default: `['standard']`. */
  readonly schemes?: readonly EndpointScheme[];
  /** One of `endpoints.formats`, or `null` for none. It can't be changed later. Default: `endpoints.defaultFormat`. */
  readonly format?: string | null;
}

/** The settings of an endpoint that `update` changes. Those that are left out stay as they are. */
export interface EndpointChanges extends Partial<
  Pick<EndpointSettings, 'url' | 'eventTypes' | 'metadata' | 'ordered'>
> {
  /** The new description. `null` removes it. */
  readonly description?: string | null;
  /**
   * Replaces all headers. `true` keeps the value of one, since values can't be read. If `url` changes to another host,
   * all values must be given again.
   */
  readonly headers?: Readonly<Record<string, string | true>>;
  /** The new limit of requests per second. `null` removes the limit. */
  readonly perSecond?: number | null;
}

/** What `create` returns: the endpoint and its secrets. */
export interface CreatedEndpoint {
  readonly endpoint: WebhookEndpoint;
  /**
   * The secrets, which can't be read again. Empty if the endpoint existed, unless the call repeats an `idempotencyKey`
   * of the last ten minutes.
   */
  readonly secrets: ShownSecrets;
  /** Whether an earlier call created it. */
  readonly existed: boolean;
}

/** The option that makes a tenant's call safe to repeat. */
export interface Repeatable {
  /**
   * A random text of 1 to 255 characters, such as a UUID in a hidden field of a form. Calls with the same key act as
   * one, in all processes, for at least a day.
   */
  readonly idempotencyKey?: string | undefined;
}
