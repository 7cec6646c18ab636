// Calls every route of the document behind the page /api.
import { Service } from './support/service';

interface Operation {
  readonly method: string;
  readonly path: string;
  readonly security?: Record<string, unknown>[];
  readonly requestBody?: { content: Record<string, { schema: { $ref?: string } }> };
}

const someId = '00000000-0000-4000-8000-000000000000';

let service: Service;
let document: any;
let operations: Operation[];

beforeAll(async () => {
  service = await Service.start();
  document = await service.must('GET', '/api-json');
  operations = Object.entries<object>(document.paths).flatMap(([path, methods]) =>
    Object.entries(methods).map(([method, operation]) => ({ ...operation, method: method.toUpperCase(), path })),
  );
  await service.person('ada');
});

afterAll(() => service.close());

const schemeOf = ({ security = [] }: Operation): string | undefined => Object.keys(security[0] ?? {})[0];

/** Each call gets a new session, because some routes end it. */
async function tokenFor(operation: Operation): Promise<string | undefined> {
  const scheme = schemeOf(operation);
  if (scheme === undefined) return undefined;
  return scheme === 'operator' ? 'operator' : (await service.signIn('ada')).token;
}

const pathOf = ({ path }: Operation, value = someId): string => path.replaceAll(/{\w+}/g, encodeURIComponent(value));

async function statusOf(operation: Operation, path: string, body: object = {}): Promise<number> {
  const options = { token: await tokenFor(operation), ...(operation.method !== 'GET' && { body }) };
  return (await service.call(operation.method, path, options)).status;
}

/** The fields of an operation's body, with their examples. */
function exampleBodyOf({ requestBody }: Operation): Record<string, unknown> {
  const name = requestBody?.content['application/json']?.schema.$ref?.split('/').at(-1);
  const properties = name === undefined ? {} : document.components.schemas[name].properties;
  return Object.fromEntries(Object.entries<any>(properties).map(([field, { example = 'text' }]) => [field, example]));
}

it('offers to authorize with the token that each route needs', async () => {
  const protectedOperations = operations.filter(schemeOf);
  expect(protectedOperations.length).toBeGreaterThan(30);
  expect(new Set(protectedOperations.map(schemeOf))).toEqual(
    new Set(Object.keys(document.components.securitySchemes ?? {})),
  );

  const refused: string[] = [];
  for (const operation of operations) {
    const status = await statusOf(operation, pathOf(operation));
    if (status === 401) refused.push(operation.path);
  }
  // This route needs a signature.
  expect(refused).toEqual(['/webhooks/inbox']);
});

describe.each([
  ['a NUL character', 'a\0b'],
  ['half of a surrogate pair', 'a\ud800b'],
])('%s', (_name, text) => {
  it('is refused with 400 in each field of each body', async () => {
    const answers: Record<string, number> = {};
    for (const operation of operations) {
      const example = exampleBodyOf(operation);
      for (const field of Object.keys(example)) {
        const status = await statusOf(operation, pathOf(operation), { ...example, [field]: text });
        answers[`${operation.path} ${field}`] = status;
      }
    }
    expect(answers).toMatchObject({
      '/oidc/token client_id': 400,
      '/oidc/authorize clientId': 400,
      '/test-login handle': 400,
    });
    expect(Object.entries(answers).filter(([, status]) => status !== 400)).toEqual([]);
  });

  it('is named with its field, also deep in a body', async () => {
    const body = { accounts: [{ handle: 'bob', email: text }] };
    expect(await service.call('POST', '/admin/accounts/move', { token: 'operator', body })).toMatchObject({
      status: 400,
      body: { message: 'email must not contain a NUL character or half of a surrogate pair.' },
    });
  });
});

it('a NUL character is refused with 400 in each path, and in the query of a page', async () => {
  const answers: Record<string, number> = { '/recover': (await service.call('GET', '/recover?token=a%00b')).status };
  for (const operation of operations.filter(({ path }) => path.includes('{'))) {
    const status = await statusOf(operation, pathOf(operation, 'a\0b'));
    answers[`${operation.method} ${operation.path}`] = status;
  }
  expect(Object.keys(answers).length).toBeGreaterThan(10);
  expect(Object.entries(answers).filter(([, status]) => status !== 400)).toEqual([]);
});
