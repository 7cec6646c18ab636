/** A JSON Schema (draft 2020-12). */
export type JsonSchema = Readonly<Record<string, unknown>>;

/** The part of [Standard Schema](https://standardschema.dev) used here. Zod, Valibot and ArkType implement it. */
export interface StandardSchema<Input = any> {
  readonly '~standard': {
    readonly validate: (value: unknown) => unknown;
    readonly types?: { readonly input: Input; readonly output: unknown } | undefined;
  };
}

/** The type of the values that a Standard Schema accepts. */
type InputOf<S extends StandardSchema> = NonNullable<S['~standard']['types']>['input'];

/** The documentation of an event type, which customers see. */
interface EventDocumentation<Data> {
  /** Tells your customers when the event is sent. */
  readonly description: string;
  /** An example of `data`. It is shown in the catalogue, and sent by test events of this type. */
  readonly example: Data;
  /** Whether the type is only offered to endpoints that already subscribe to it. */
  readonly deprecated?: boolean;
}

/** An entry of the catalogue: what the event means, and the type of its `data`. */
export interface EventType<Data> extends EventDocumentation<Data> {
  readonly schema?: JsonSchema | StandardSchema;
}

/**
 * Declares an event type. The type of `data` comes from a schema, or from a type argument: `eventType<OrderPaid>({ …
 * })`. The example is checked against the schema at startup.
 */
export function eventType<S extends StandardSchema>(
  given: EventDocumentation<InputOf<S>> & { readonly schema: S },
): EventType<InputOf<S>>;
// With `never`, a forgotten type argument is an error at the example.
export function eventType<Data = never>(
  given: EventDocumentation<NoInfer<Data>> & { readonly schema?: JsonSchema },
): EventType<Data>;
export function eventType(given: EventType<unknown>): EventType<unknown> {
  return given;
}

/** The event types of an application, by their name on the wire, such as `order.paid`. */
export type Catalog = Readonly<Record<string, EventType<any>>>;

/** The type of an event type's `data`. */
type DataOf<E> = E extends EventType<infer Data> ? Data : never;

/** What to send: `data` of the event's type, or the exact bytes of the whole body. */
type Content<Data> =
  | { readonly data: Data; readonly body?: never }
  /** Valid JSON in UTF-8, at most `endpoints.maxMessageSize` bytes. */
  | { readonly body: Uint8Array; readonly data?: never };

/**
 * A message for a tenant's endpoints.
 *
 * It is a union of all types. With a type parameter for `type`, a variable that holds one of two types would accept the
 * data of either. `publish` also takes integers as `Id`, which stand for their digits.
 */
export type Message<C extends Catalog, Id = string> = {
  [Type in keyof C & string]: {
    readonly tenant: Id;
    readonly type: Type;
    /**
     * An idempotency key of 1 to 255 characters. While the message is stored, publishing the same key again sends
     * nothing.
     */
    readonly key?: Id;
    /**
     * What the message is about, such as `ord_123`, to find it again. It is stored unencrypted, and not sent. 1 to 255
     * characters.
     */
    readonly subject?: Id;
  } & Content<DataOf<C[Type]>>;
}[keyof C & string];
