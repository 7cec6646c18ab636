import { isObject } from '../../../../options/src';
import { WebhookConfigurationError } from '../../core/errors';
import { kindPattern } from '../../core/sign/values';
import type { Catalog, EventType, JsonSchema, StandardSchema } from './event-type';

/** An event type as tenants see it. */
export interface CatalogEntry {
  readonly type: string;
  readonly description: string;
  /** An example of `data`. */
  readonly example: unknown;
  /**
   * The example as `endpoints.defaultFormat` sends it. Missing if that has no `body`, and null if it fails for the
   * example.
   */
  readonly exampleBody?: string | null;
  readonly schema: JsonSchema | undefined;
  readonly deprecated: boolean;
}

/** The type of test messages, which every endpoint can get. */
export const testType = 'webhook.test';

/**
 * Validates the option `eventTypes`, and returns the catalogue that tenants see.
 *
 * @throws WebhookConfigurationError
 */
export async function readCatalog(eventTypes: Catalog): Promise<readonly CatalogEntry[]> {
  return Promise.all(Object.entries(eventTypes).map(([type, given]) => readEventType(type, given)));
}

async function readEventType(type: string, given: EventType<unknown>): Promise<CatalogEntry> {
  const refuse = (rule: string): never => {
    throw new WebhookConfigurationError(`WebhooksModule: eventTypes: ${JSON.stringify(type)} ${rule}.`);
  };
  if (!kindPattern.test(type)) refuse('must have a name of 1 to 128 of A-Z a-z 0-9 . _ : -');
  if (type === testType) refuse('is the type of test messages. Choose another name');
  if (!isObject(given) || typeof given.description !== 'string' || given.description === '') {
    refuse('must have a description: eventType<OrderPaid>({ description, example })');
  }
  const { description, example, schema, deprecated = false } = given;
  if (example === undefined) refuse('must have an example');
  if (schema && '~standard' in schema) {
    const { issues } = (await (schema as StandardSchema)['~standard'].validate(example)) as {
      readonly issues?: readonly { readonly message: string; readonly path?: readonly unknown[] }[];
    };
    if (issues?.[0]) {
      refuse(`has an example that its schema refuses: ${issuePathPrefix(issues[0].path)}${issues[0].message}`);
    }
  }
  return { type, description, example, schema: toJsonSchema(schema), deprecated };
}

/** Formats the path of a schema's issue as the prefix of an error message, such as `items.0.price: `. */
function issuePathPrefix(path: readonly unknown[] = []): string {
  if (path.length === 0) return '';
  const segments = path.map((key) => String(isObject(key) && 'key' in key ? key.key : key));
  return `${segments.join('.')}: `;
}

/**
 * Returns an event type's schema as JSON Schema, if possible. Zod and other libraries can convert their schemas,
 * although their types don't always show it.
 */
function toJsonSchema(schema: EventType<unknown>['schema']): JsonSchema | undefined {
  if (!schema || !('~standard' in schema)) return schema;
  const { jsonSchema } = schema['~standard'] as {
    readonly jsonSchema?: { input(options: { readonly target: string }): JsonSchema };
  };
  return jsonSchema?.input({ target: 'draft-2020-12' });
}
