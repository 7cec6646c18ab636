import type { Catalog, EventType } from '../catalog/event-type';

/** A value after `JSON.stringify` and `JSON.parse`, which turn a `Date` into text. `any` stays `any`. */
type Parsed<T> = 0 extends 1 & T
  ? any
  : T extends { toJSON(): infer Json }
    ? Json
    : T extends object
      ? { [Key in keyof T]: Parsed<T[Key]> }
      : T;

/** The `type` and `data` of each event in the catalogue, or of any event if the catalogue isn't named. */
type CatalogEvent<C extends Catalog> = 0 extends 1 & C
  ? { readonly type: string; readonly data: any }
  : {
      [Type in keyof C & string]: {
        readonly type: Type;
        readonly data: C[Type] extends EventType<infer Data> ? Parsed<Data> : never;
      };
    }[keyof C & string];

/** The keys that any member of a union has. */
type KeysOfAny<T> = T extends object ? keyof T : never;

/** What `sendTest` sends without a type. Its `data` has none of the fields of the application's events. */
interface TestEvent<C extends Catalog> {
  readonly type: 'webhook.test';
  readonly data: { readonly test: true } & {
    readonly [Key in Exclude<KeysOfAny<CatalogEvent<C>['data']>, 'test'>]?: undefined;
  };
}

/** What the functions of a format get beside `type` and `data`. */
export interface MessageContext {
  /** The message's id, `msg_…`. It is the same in each attempt, and at each endpoint. */
  readonly id: string;
  readonly tenant: string;
  /** When the message was published. Use it instead of the current time, so that a retry has the same body. */
  readonly createdAt: Date;
  /** Whether `sendTest` sent the message. Its `data` is then an example. */
  readonly test: boolean;
  readonly endpoint: {
    readonly id: string;
    readonly url: string;
    readonly metadata: Readonly<Record<string, string>>;
  };
}

/** What `headers` gets beside the message. */
export interface SigningContext {
  /** The exact text of the request's body. */
  readonly body: string;
  /** The endpoint's oldest valid secret, as it was imported or shown. `''` if it has none. */
  readonly secret: string;
  /** The number of this attempt, from 1. */
  readonly attempt: number;
}

/**
 * The application's own form of a webhook: who gets it, its body and its signature. Register it in `endpoints.formats`.
 *
 * The functions are synchronous, and run again for each attempt. If one throws, nothing is sent, and the message is
 * retried.
 */
export interface WebhookFormat<C extends Catalog = any> {
  /**
   * Whether the endpoint gets this message. Tests aren't filtered. Customers can change `metadata` and may see `data`,
   * so only the tenant keeps data from them.
   */
  filter?(this: void, message: MessageContext & CatalogEvent<C>): boolean;
  /**
   * The body of the request. Default: JSON with `type`, `timestamp` and `data`. A message published as `body` bypasses
   * it.
   */
  body?(this: void, message: MessageContext & (CatalogEvent<C> | TestEvent<C>)): string;
  /**
   * The headers of the request, instead of the Standard Webhooks signature. With it, an endpoint's secret can be any
   * text.
   */
  headers?(
    this: void,
    message: MessageContext & SigningContext & (CatalogEvent<C> | TestEvent<C>),
  ): Readonly<Record<string, string | number | undefined>>;
}
