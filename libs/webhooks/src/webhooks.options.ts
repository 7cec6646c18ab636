import type { InjectionToken, Provider } from '@nestjs/common';
import {
  byDefault,
  count,
  declaredDefaults,
  deliveriesOption,
  duration,
  flag,
  type Given,
  group,
  instanceOf,
  like,
  listOf,
  nested,
  object,
  OptionPath,
  type Resolved,
  type Rule,
  secretLike,
} from '../../options/src';
import { type ResolvedTenantApi, tenantApi, type TenantApiOptions } from './endpoints/api/api-options';
import type { Catalog } from './endpoints/catalog/event-type';
import { WebhookConfigurationError } from './core/errors';
import { formatsRule } from './endpoints/format/format-options';
import { outboxOptions, type WebhookHttpOptions, webhookHttpOptions } from './outbox/webhook-outboxes';
import { verifierOptions, type WebhookVerifierOptions } from './receiving/verify/webhook-verifier';
import { WebhookKeyring } from './core/seal/keyring';
import type { LegacyHeaders } from './endpoints/attempt/endpoint-requests';
import { optionsToken } from './core/tokens';

/** A namespace that is opened at startup. */
export interface OutboxOptions extends Given<typeof outboxOptions> {}

/** Validates the option `outboxes`: a list of namespaces to open. */
const outboxesRule: Rule<readonly OutboxOptions[], readonly OutboxOptions[]> = {
  read: (value, at) =>
    secretLike<unknown[]>(Array.isArray, 'must be a list', 'Write outboxes: [{ config, signingKey }]')
      .read(value, at)
      .map((outbox, index) => at.at(String(index)).read(outboxOptions, outbox)),
};

/** Validates the option `receive`: the settings of each sender, by name. */
const receiveRule: Rule<
  Readonly<Record<string, WebhookVerifierOptions>>,
  Readonly<Record<string, WebhookVerifierOptions>>
> = {
  read(value, at) {
    const given = object<Record<string, WebhookVerifierOptions>>('Write receive: { partner: { rullst: [key] } }');
    for (const [source, keys] of Object.entries(given.read(value, at))) at.at(source).read(verifierOptions, keys);
    return value as Record<string, WebhookVerifierOptions>;
  },
};

/** The option rules for `endpoints`: the limits and formats of the endpoints of tenants. */
const endpointOptionRules = {
  /** Maximum number of endpoints per tenant, including disabled ones: 1 to 1,000. Each gets a copy of every message. */
  maxPerTenant: byDefault(20, count(1, 1_000)),
  /** Maximum size of a message's body in bytes, from 1 KiB to 16 MiB. */
  maxMessageSize: byDefault(1_048_576, count(1_024, 16_777_216)),
  /** How long tenants can see messages and attempts, and send messages again. */
  keep: byDefault('30d', duration('1d', '3650d')),
  /**
   * Keeps the first KiB of each failed response, encrypted, so that customers see why it failed. Refused with
   * `http.allow`.
   */
  responses: byDefault(false, flag),
  /** Ports that endpoints may use. */
  ports: byDefault([443, 8443], listOf(count(1, 65_535), 100)),
  /** How long an endpoint may fail without a success before it is disabled: 5 to 3,650 days. */
  disableAfter: byDefault('5d', duration('5d', '3650d')),
  /**
   * Your own bodies, signatures and filters, by name: `{ acme: { filter, body, headers } }`. An endpoint can have one
   * of them.
   */
  formats: formatsRule,
  /** The format of new endpoints, also in the portal and the JSON API. Default: none, which is Standard Webhooks. */
  defaultFormat: like<string>(
    (value) => typeof value === 'string',
    'must be the name of a format',
    "Write defaultFormat: 'acme'",
  ),
  /**
   * `({ body, secrets, timestamp, id, type }) => headers`: adds headers in the format that you used before, so that
   * receivers can change to the standard ones later.
   */
  legacyHeaders: like<LegacyHeaders>(
    (value) => typeof value === 'function',
    'must be a function that returns headers',
    "Write legacyHeaders: ({ body, secrets }) => ({ 'X-Acme-Signature': … })",
  ),
};

/** The option `endpoints`: settings that apply to the endpoints of all tenants. */
export interface EndpointOptions extends Given<typeof endpointOptionRules> {}

/** The option rules for the catalogue of event types and for the JSON API. */
const catalogOptionRules = {
  /**
   * The events that your customers can subscribe to, declared with `eventType`. Required to use the `Webhooks`
   * provider.
   */
  eventTypes: object<Catalog>("Write eventTypes: { 'order.paid': eventType<OrderPaid>({ … }) }"),
  /** Serves the JSON API for your customers: `{ guards, tenantOf, decorators, imports, path }`. Default: no routes. */
  api: nested(tenantApi) as Rule<TenantApiOptions, ResolvedTenantApi>,
};

/** Options that must be known before a factory runs, since they determine the module's providers. */
const earlyOptionRules: typeof catalogOptionRules & typeof deliveriesOption = {
  ...catalogOptionRules,
  ...deliveriesOption,
};

/** The options that `forRootAsync` takes beside its factory, because they determine the module's providers. */
export interface EarlyOptions extends Given<typeof earlyOptionRules> {}

/** The rules for the options that the factory of `forRootAsync` may return. */
const lateOptions = {
  /** Storage keys that encrypt events, endpoints and the inbox. Required unless you only verify webhooks. */
  keyring: instanceOf(WebhookKeyring),
  /**
   * Settings of your customers' endpoints: `{ maxPerTenant, maxMessageSize, keep, responses, ports, disableAfter,
   * formats, defaultFormat, legacyHeaders }`.
   */
  endpoints: group(endpointOptionRules),
  /**
   * Outboxes to open at startup, one per receiver: `{ config, signingKey, workers, concurrency }`. `WebhookOutboxes`
   * opens more at runtime.
   */
  outboxes: byDefault([], outboxesRule),
  /**
   * The senders of webhooks and messages, by name: `{ path, standard, stripe, github, rullst, verify, from, limit, …
   * }`.
   */
  receive: byDefault({}, receiveRule),
  /** Options of `OutboundHttp`, except profile and timeouts. */
  http: nested(webhookHttpOptions) as Rule<WebhookHttpOptions, WebhookHttpOptions>,
};

/** The rules for all options of `WebhooksModule`. */
export const webhooksOptions: typeof lateOptions & typeof earlyOptionRules = { ...lateOptions, ...earlyOptionRules };

/** Options of `WebhooksModule.forRoot`. */
export interface WebhooksOptions extends Given<typeof webhooksOptions> {}

/** The options with defaults applied. */
export interface ResolvedWebhooksOptions extends Resolved<typeof webhooksOptions> {}

/** The default of each option, as you would write it. Undefined for options without a fixed default. */
export const webhooksOptionDefaults = declaredDefaults(webhooksOptions);

/** Reads options, and throws errors that name `WebhooksModule` and the path of the invalid option. */
const optionPath = new OptionPath('WebhooksModule', WebhookConfigurationError);

/**
 * Validates the module's options, and applies their defaults.
 *
 * @throws WebhookConfigurationError that names the option and the rule, and says what to do
 */
export function readOptions(given: WebhooksOptions): ResolvedWebhooksOptions {
  const read = optionPath.read(webhooksOptions, given);
  if (read.outboxes.length > 0) requireKeyring(read.keyring, 'outboxes');
  if (read.eventTypes) requireKeyring(read.keyring, 'messages');
  const { formats = {}, defaultFormat } = read.endpoints;
  if (defaultFormat !== undefined && !Object.hasOwn(formats, defaultFormat)) {
    const names = Object.keys(formats).map((name) => JSON.stringify(name));
    const advice = names.length > 0 ? `Name one of ${names.join(', ')}` : 'Add the format';
    optionPath.at('endpoints.defaultFormat').refuse(defaultFormat, 'must be one of endpoints.formats', advice);
  }
  if (read.endpoints.responses && reachesInternalHosts(read)) {
    throw new WebhookConfigurationError(
      'WebhooksModule: endpoints.responses must be off with http.allow, since customers could read the answers of the internal hosts that it allows. Remove one of the two.',
    );
  }
  if (given?.endpoints && !read.eventTypes) {
    throw new WebhookConfigurationError('WebhooksModule: endpoints needs eventTypes. Declare them with eventType(…).');
  }
  return read;
}

/** Whether customers can point an endpoint at internal hosts. */
export const reachesInternalHosts = ({ http }: ResolvedWebhooksOptions): boolean => (http?.allow?.length ?? 0) > 0;

/**
 * Checks the options that the module needs when it is defined.
 *
 * @throws WebhookConfigurationError
 */
export function readEarlyOptions({
  deliveries,
  eventTypes,
  api,
}: EarlyOptions): Pick<ResolvedWebhooksOptions, keyof EarlyOptions> {
  const read = optionPath.read(earlyOptionRules, { deliveries, eventTypes, api });
  if (!read.api || read.eventTypes) return read;
  throw new WebhookConfigurationError('WebhooksModule: api needs eventTypes. Declare them with eventType(…).');
}

/**
 * Combines the options returned by a factory with those given beside it.
 *
 * @throws WebhookConfigurationError
 */
export function readLateOptions(given: WebhooksOptions, beside: EarlyOptions): ResolvedWebhooksOptions {
  optionPath.refuseFromFactory(given, Object.keys(earlyOptionRules));
  optionPath.read(earlyOptionRules, beside);
  return readOptions({ ...given, ...beside });
}

/**
 * Returns the keyring that `option` needs.
 *
 * @throws WebhookConfigurationError if there is none
 */
export function requireKeyring(keyring: WebhookKeyring | undefined, option: string): WebhookKeyring {
  if (keyring) return keyring;
  throw new WebhookConfigurationError(
    `WebhooksModule: ${option} are stored sealed, and there is no keyring. Give keyring: new WebhookKeyring(…).`,
  );
}

/** Returns a Nest provider whose value depends only on the module's options. */
export function fromOptions(provide: InjectionToken, create: (options: ResolvedWebhooksOptions) => unknown): Provider {
  return { provide, inject: [optionsToken], useFactory: create };
}
