// Calls every route of the document behind the page /api.
import { scriptedResolver } from '../../../libs/outbound-http/src/testing/scripted-resolver';
import { exampleBodyOf, type Operation, operationsOf, tryOut } from '../../support/open-api';
import { operatorToken, Service } from './support/service';

const someId = '00000000-0000-4000-8000-000000000000';

let service: Service;
let document: any;
let operations: Operation[];

beforeAll(async () => {
  // No name resolves, so the URLs of the examples reach nothing.
  service = await Service.start({ outboundHttp: { resolver: scriptedResolver() } });
  document = await service.must('GET', '/api-json');
  operations = operationsOf(document);
  await service.person('ada');
});

afterAll(() => service.close());

const schemeOf = ({ security = [] }: Operation): string | undefined => Object.keys(security[0] ?? {})[0];

/** Each call gets a new session, because some routes end it. */
async function tokenFor(operation: Operation): Promise<string | undefined> {
  const scheme = schemeOf(operation);
  if (scheme === undefined) return undefined;
  return scheme === 'operator' ? operatorToken : (await service.signIn('ada')).token;
}

const pathOf = ({ path }: Operation, value = someId): string => path.replaceAll(/{\w+}/g, encodeURIComponent(value));

async function statusOf(operation: Operation, path: string, body: object = {}): Promise<number> {
  const options = { token: await tokenFor(operation), ...(operation.method !== 'GET' && { body }) };
  return (await service.call(operation.method, path, options)).status;
}

/** The application's pipe doesn't run for the package's routes, which answer 404 if they don't know an id. */
function notRefused(answers: Record<string, number>): [string, number][] {
  const isOfPackage = (route: string) => /\/admin\/(deliveries|webhooks)\//.test(route);
  return Object.entries(answers).filter(([route, status]) => status !== 400 && !(status === 404 && isOfPackage(route)));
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
      for (const field of Object.keys(operation.requestBody?.content['application/json']?.schema.properties ?? {})) {
        const status = await statusOf(operation, pathOf(operation), { ...example, [field]: text });
        answers[`${operation.path} ${field}`] = status;
      }
    }
    expect(answers).toMatchObject({
      '/oidc/token client_id': 400,
      '/oidc/authorize clientId': 400,
      '/test-login handle': 400,
    });
    expect(notRefused(answers)).toEqual([]);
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
  expect(notRefused(answers)).toEqual([]);
});

it('refuses no example for its form', async () => {
  const refusals: Record<string, string> = {};
  // The tests of the admin API call its routes, in an application that has the handlers of their examples.
  for (const operation of operations.filter(({ path }) => !path.startsWith('/admin/deliveries/'))) {
    const parameters = { id: someId, endpoint: someId, message: someId };
    // A user copies this token from an email.
    const fields = 'token' in (exampleBodyOf(operation) ?? {}) ? { token: 'a'.repeat(43) } : undefined;
    const response = await tryOut(service.application.url, operation, {
      parameters,
      fields,
      token: await tokenFor(operation),
    });
    if (![400, 415, 500].includes(response.status)) continue;
    refusals[`${operation.method} ${operation.path}`] = await response.text();
  }
  expect(refusals).toEqual({});
});
