import type { CanActivate, ModuleMetadata, Type } from '@nestjs/common';
import {
  byDefault,
  flag,
  type Given,
  like,
  nested,
  object,
  OptionPath,
  required,
  type Resolved,
  type Rule,
  text,
} from '../../options/src';
import { WebhookConfigurationError } from '../../webhooks/src';
import { type PortalTheme, type ResolvedTheme, themeOptions } from './look/theme';
import { cleanTranslation, findStrayBrace } from './texts/clean-translation';
import { canonicalTag, type Translations } from './texts/language';
import { type PortalTranslation, findTranslationProblem } from './texts/phrases';

const isGuard = (guard: unknown): boolean =>
  typeof guard === 'function' || typeof (guard as Partial<CanActivate> | null)?.canActivate === 'function';

const isFunction = (value: unknown): boolean => typeof value === 'function';

/** Creates the rule for a list of decorators, with an example for its error. */
const decoratorsRule = (example: string): Rule<readonly ClassDecorator[], readonly ClassDecorator[]> =>
  like(
    (list) => Array.isArray(list) && list.every(isFunction),
    'must be a list of decorators',
    `Write, for example, [${example}]`,
  );

/** The rules for the option `session`, which serves the portal behind the application's own login. */
const session = {
  /** Nest guards that admit signed-in users: classes or instances, at least one. */
  guards: required(
    like<readonly (Type<CanActivate> | CanActivate)[]>(
      (guards) => Array.isArray(guards) && guards.length > 0 && guards.every(isGuard),
      'must be a list of at least one Nest guard',
      'Write guards: [YourSessionGuard]',
    ),
  ),
  /** `(request) => string`, or a promise: the tenant of the signed-in user. Without one, the answer is 403. */
  tenantOf: required(
    like<(request: any) => string | number | bigint | undefined | Promise<string | number | bigint | undefined>>(
      isFunction,
      'must be a function of the request',
      'Write tenantOf: (request) => request.user.accountId',
    ),
  ),
  /** `(request) => boolean`, or a promise: whether the user may change endpoints and resend messages. Default: yes. */
  canManage: like<(request: any) => boolean | Promise<boolean>>(
    isFunction,
    'must be a function of the request',
    'Write canManage: (request) => request.user.isAdmin',
  ),
  /**
   * Decorators that your guards read, such as `[Roles(Role.Owner)]`. Required if one of `guards` or a global guard
   * injects `Reflector`.
   */
  decorators: decoratorsRule('Roles(Role.Owner)'),
  /** Modules that export the providers injected by the guards. Not needed for global modules. */
  imports: byDefault(
    [],
    like<NonNullable<ModuleMetadata['imports']>>(
      Array.isArray,
      'must be a list of modules',
      'Write imports: [YourAuthModule]',
    ),
  ),
};

/** How the portal admits users who are signed in to your application, and finds their tenant. */
export interface PortalSession extends Given<typeof session> {}
export interface ResolvedSession extends Resolved<typeof session> {}

/** Matches a valid option `path`: plain segments, separated by slashes. */
const pathPattern = /^[\w.~-]+(\/[\w.~-]+)*$/;

/** Options that determine the routes, and must be known before a factory runs. */
const early = {
  /** Path of the pages, below the application's global prefix. */
  path: byDefault(
    'webhooks',
    text(
      pathPattern,
      'must be plain path segments separated by slashes',
      "Write, for example, path: 'settings/webhooks'",
    ),
  ),
  /**
   * Decorators for the pages behind links. If a global guard protects all routes, pass the one that makes a route
   * public, such as `[Public()]`.
   */
  linkDecorators: byDefault([], decoratorsRule('Public()')),
  /**
   * Serves the pages at `path` also to users who are signed in with a cookie: `{ guards, tenantOf }`. Default: the
   * pages are only reached through links.
   */
  session: nested(session) as Rule<PortalSession, ResolvedSession>,
};

/** The options of the portal that `forRootAsync` takes next to its factory. */
export interface EarlyPortalOptions extends Given<typeof early> {}

/** Whether a value is an HTTPS URL or a local HTTP URL, without a query or a fragment. */
const isBaseUrl = (value: unknown): boolean => {
  if (typeof value !== 'string' || !URL.canParse(value)) return false;
  const { protocol, hostname, search, hash } = new URL(value);
  const isLocal = hostname === 'localhost' || hostname.startsWith('127.');
  return (protocol === 'https:' || (protocol === 'http:' && isLocal)) && search === '' && hash === '';
};

/** Matches a valid entry of `frameAncestors`: an origin, which may begin with a wildcard, or `'self'`. */
const originPattern = /^(https?:\/\/(\*\.)?[\w.-]+(:\d+)?|'self')$/;

/** The rule for the option `texts`. It checks each translation, and normalizes its language tag. */
const textsRule: Rule<Translations, Translations> = {
  read(value, at) {
    const languages = object<Translations>('Write texts: { de: { … } }').read(value, at);
    const byTag: Record<string, PortalTranslation> = {};
    for (const [language, given] of Object.entries(languages)) {
      const refuse = (problem: string, advice: string): never => at.at(language).refuse(language, problem, advice);
      const tag = canonicalTag(language) ?? refuse('must be a language', 'Write a tag such as de, pt-BR or zh-TW');
      const texts = cleanTranslation(given);
      const problem = findTranslationProblem(texts);
      if (problem) refuse(problem, 'See the type PortalTranslation');
      const withBrace = findStrayBrace(texts);
      if (withBrace) {
        const advice = 'Write a value as {count}, and plural forms as { one, other }';
        refuse(`has a brace in ${withBrace} that is no placeholder`, advice);
      }
      byTag[tag] = { ...byTag[tag], ...texts };
    }
    return byTag;
  },
};

/** The rules for the options that the factory of `forRootAsync` may return. */
const late = {
  /** The name of your application, as customers know it. */
  name: required(text(/./, 'must be the name of your application', "Write, for example, name: 'Acme'")),
  /** The URL under which browsers reach your application, without its global prefix. Links start with it. */
  baseUrl: required(
    like<string>(isBaseUrl, 'must be an HTTPS URL, or a local one', "Write, for example, 'https://api.acme.example'"),
  ),
  /**
   * Origins of the pages that may embed the portal, such as `['https://app.acme.example']`. Default: none; with
   * `session`, your own origin.
   */
  frameAncestors: like<readonly string[]>(
    (list) => Array.isArray(list) && list.every((origin) => typeof origin === 'string' && originPattern.test(origin)),
    'must be a list of origins',
    "Write scheme and host without a path, such as ['https://app.acme.example']",
  ),
  /** Colors, corners and font: `{ accent: '#3a5bdc' }`. */
  theme: byDefault({}, nested(themeOptions) as Rule<PortalTheme, ResolvedTheme>),
  /** Path of an image file. Shown above the pages, unless they are embedded. Default: the name. */
  logo: text(/./, 'must be the path of an image file', "Write, for example, join(__dirname, 'logo.svg')"),
  /**
   * Your own texts by language, such as `de` or `pt-BR`: `{ de: { endpoints: 'Endpunkte' } }`. Missing ones are in
   * English.
   */
  texts: byDefault({}, textsRule),
  /**
   * Whether customers can add endpoints in the portal. Set it to `false` if your own form must create them, for example
   * with `metadata`.
   */
  canAddEndpoints: byDefault(true, flag),
};

/** The options of the portal that the factory of `forRootAsync` returns. */
export interface LatePortalOptions extends Given<typeof late> {}

/** The rules for all options of the portal, from which the table in the guide is generated. */
export const webhookPortalOptions: typeof late & typeof early = { ...late, ...early };

/** Options of `WebhookPortalModule.forRoot`. */
export interface WebhookPortalOptions extends LatePortalOptions, EarlyPortalOptions {}

/** The validated portal options that must be known when the module is defined, before a factory has run. */
export type ResolvedEarlyOptions = Resolved<typeof early>;
export type ResolvedPortalOptions = Resolved<typeof late>;

/** The root of the portal's options, which names the module in configuration errors. */
export const optionsRoot = new OptionPath('WebhookPortalModule', WebhookConfigurationError);

/**
 * Checks the options that determine the routes, and adds their defaults.
 *
 * @throws WebhookConfigurationError
 */
export const readEarlyOptions = (given: WebhookPortalOptions | EarlyPortalOptions): ResolvedEarlyOptions =>
  optionsRoot.read(early, given, undefined, Object.keys(webhookPortalOptions));

/**
 * Checks the options that a factory may return, and adds their defaults.
 *
 * @throws WebhookConfigurationError
 */
export const readLateOptions = (given: LatePortalOptions): ResolvedPortalOptions =>
  optionsRoot.read(late, given, undefined, Object.keys(webhookPortalOptions));
