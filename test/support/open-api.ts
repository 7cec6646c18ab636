// Reads an OpenAPI 3.0 document as its clients do.

export interface Schema {
  readonly $ref?: string;
  readonly type?: string;
  readonly format?: string;
  readonly nullable?: boolean;
  readonly enum?: readonly unknown[];
  readonly example?: unknown;
  readonly allOf?: readonly Schema[];
  readonly oneOf?: readonly Schema[];
  readonly anyOf?: readonly Schema[];
  readonly items?: Schema;
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
}

interface Media {
  readonly schema: Schema;
  readonly examples?: Readonly<Record<string, { readonly value: unknown }>>;
}

interface Parameter {
  readonly name: string;
  readonly in: 'path' | 'query' | 'header';
  readonly required?: boolean;
  readonly example?: unknown;
  readonly schema: Schema;
}

export interface Operation {
  readonly method: string;
  readonly path: string;
  readonly parameters: readonly Parameter[];
  readonly security?: readonly Record<string, unknown>[];
  readonly requestBody?: { readonly content: Readonly<Record<string, Media>> };
  readonly responses: Readonly<Record<string, { readonly content?: Readonly<Record<string, Media>> }>>;
}

/** What a user types into the form of an operation. */
interface Entries {
  /** The parameters that have no example, such as the ids in the path. */
  readonly parameters?: Readonly<Record<string, string>>;
  /** Further fields of the body, or of the query if there is no body. */
  readonly fields?: Readonly<Record<string, string>>;
  readonly token?: string | undefined;
}

/** Lists the operations of a document, with all references resolved. */
export function operationsOf(document: { paths: object; components?: { schemas?: object } }): Operation[] {
  const schemas = document.components?.schemas as Record<string, Schema>;
  const resolve = (_key: string, value: Schema | null): unknown =>
    value?.$ref ? schemas[value.$ref.split('/').at(-1)!] : value;
  const paths: Record<string, object> = JSON.parse(JSON.stringify(document.paths, resolve));
  return Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ ...operation, method: method.toUpperCase(), path })),
  );
}

/** Makes up a value as Swagger UI does, which also fills in all optional fields. */
function sampleOf(schema: Schema): unknown {
  if (schema.example !== undefined) return schema.example;
  const inner = schema.allOf ?? schema.oneOf;
  if (inner) return sampleOf(inner[0]!);
  if (schema.enum) return schema.enum[0];
  if (schema.items) return [sampleOf(schema.items)];
  if (schema.format === 'date-time') return new Date().toISOString();
  if (schema.format === 'uuid') return '00000000-0000-4000-8000-000000000000';
  if (schema.type !== 'object') return { string: 'string', number: 0, integer: 0, boolean: true }[schema.type!];
  return Object.fromEntries(Object.entries(schema.properties ?? {}).map(([name, field]) => [name, sampleOf(field)]));
}

/** The body that Swagger UI offers for an operation, if the document declares one. */
export function exampleBodyOf({ requestBody }: Operation): object | undefined {
  const media = requestBody?.content['application/json'];
  return media && ((Object.values(media.examples ?? {})[0]?.value ?? sampleOf(media.schema)) as object);
}

/** Sends the request of Swagger UI's _Try it out_: all examples, and a content type only with a declared body. */
export function tryOut(root: string, operation: Operation, entries: Entries = {}): Promise<Response> {
  const example = exampleBodyOf(operation);
  const headers = new Headers(example && { 'content-type': 'application/json' });
  const query = new URLSearchParams(example ? {} : entries.fields);
  let { path } = operation;
  if (entries.token) headers.set('authorization', `Bearer ${entries.token}`);
  for (const { name, ...parameter } of operation.parameters) {
    const typed = parameter.required ? (entries.parameters?.[name] ?? 'string') : undefined;
    const value = (parameter.example ?? parameter.schema.example ?? typed) as string | undefined;
    if (value === undefined) continue;
    if (parameter.in === 'path') path = path.replace(`{${name}}`, encodeURIComponent(value));
    else (parameter.in === 'query' ? query : headers).set(name, value);
  }
  const body = example && JSON.stringify({ ...example, ...entries.fields });
  return fetch(`${root}${path}?${query.toString()}`, { method: operation.method, headers, body });
}

/** Lists how a value differs from its schema. A field that the schema doesn't list is a difference too. */
export function differences(schema: Schema, value: unknown, at: string): string[] {
  const wrong = [`${at} is ${JSON.stringify(value)?.slice(0, 40)}`];
  if (schema.enum && !schema.enum.includes(value)) return wrong;
  if (value === null && schema.nullable) return [];
  if (value === null && schema.type) return wrong;
  if (schema.allOf) return schema.allOf.flatMap((part) => differences(part, value, at));
  const choices = schema.oneOf ?? schema.anyOf;
  if (choices) return choices.some((choice) => differences(choice, value, at).length === 0) ? [] : wrong;
  if (schema.type && schema.type !== (Array.isArray(value) ? 'array' : typeof value)) return wrong;
  const { items, properties, required = [] } = schema;
  if (items) return (value as unknown[]).flatMap((item) => differences(items, item, `${at}[]`));
  if (!properties) return [];
  return [
    ...required.filter((name) => !(name in (value as object))).map((name) => `${at}.${name} is missing`),
    ...Object.entries(value as object).flatMap(([name, field]) =>
      properties[name] ? differences(properties[name], field, `${at}.${name}`) : [`${at}.${name} is not described`],
    ),
  ];
}

/** Lists how a response differs from what the document says about its status. */
export async function responseDifferences({ responses }: Operation, response: Response): Promise<string[]> {
  const described = responses[response.status] ?? responses[`${String(response.status)[0]}XX`];
  if (!described) return [`the status ${response.status} is not described`];
  const type = response.headers.get('content-type')?.split(';')[0];
  if (type === undefined) return described.content ? ['the body is missing'] : [];
  const media = described.content?.[type];
  if (!media) return [`${type} is not described`];
  const body: unknown = type === 'application/json' ? await response.json() : await response.text();
  return [...new Set(differences(media.schema, body, 'response'))];
}
