import { FastifyAdapter } from '@nestjs/platform-fastify';
import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { OperatorsGuard } from './quick-start/operators.guard';

// Runs the guard of docs/guide/operating.md.

const stage = useApp({ database: 'shared' });

afterEach(() => {
  delete process.env.OPERATORS_PASSWORD;
});

describe.each(['Express', 'Fastify'])('the guard on %s', (platform) => {
  let url: string;

  beforeAll(async () => {
    const module = await compileDeliveriesApp(stage.database.url, [], {
      admin: { guards: [OperatorsGuard], isOperator: ({ user }) => user.role === 'admin' },
    });
    const app = stage.keep(
      platform === 'Fastify'
        ? module.createNestApplication(new FastifyAdapter(), { logger: false })
        : module.createNestApplication({ logger: false }),
    );
    await app.listen(0, '127.0.0.1');
    url = `${await app.getUrl()}/admin/deliveries/api/deliveries`;
  });

  const signIn = (password: string) => fetch(url, { headers: { authorization: `Basic ${btoa(`ada:${password}`)}` } });

  it('makes the browser ask for the password', async () => {
    process.env.OPERATORS_PASSWORD = 'secret';
    for (const { status, headers } of [await fetch(url), await signIn('wrong')]) {
      expect([status, headers.get('www-authenticate')]).toEqual([401, 'Basic']);
    }
  });

  it('accepts a password with a colon, but not its first part', async () => {
    process.env.OPERATORS_PASSWORD = 'correct:horse';
    expect([(await signIn('correct:horse')).status, (await signIn('correct')).status]).toEqual([200, 401]);
  });

  it('refuses every request while the password is unset or empty', async () => {
    expect((await signIn('undefined')).status).toBe(401);
    process.env.OPERATORS_PASSWORD = '';
    expect((await signIn('')).status).toBe(401);
  });
});
