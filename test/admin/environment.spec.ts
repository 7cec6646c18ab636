import { compileDeliveriesApp } from '../support/deliveries-app';
import { useApp } from '../support/fixture';
import { ServedPage, textOf } from '../support/operators/served-page';
import { quiet } from '../support/database/insert-deliveries';

const fixture = useApp({ database: 'shared' });

async function serve(environment: string | undefined): Promise<string> {
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, signInPage: true, environment };
  const module = await compileDeliveriesApp(fixture.database.url, [], { ...quiet, admin });
  const app = fixture.keep(module.createNestApplication());
  await app.listen(0, '127.0.0.1');
  return `${await app.getUrl()}/admin/deliveries`;
}

const titleOf = ({ html }: ServedPage): string => textOf(/<title>.*<\/title>/s.exec(html)![0]);
const headerOf = ({ html }: ServedPage): string => textOf(/<header class="bar">.*?<\/header>/s.exec(html)![0]);

it('shows the environment as text at the start of the header and the title, also on error and sign-in pages', async () => {
  const environment = '</title><img src=x> "staging" & co';
  const url = await serve(environment);

  for (const path of ['now', 'log', 'messages/unknown', 'sign-in']) {
    const page = await ServedPage.open(`${url}/${path}`);
    expect(titleOf(page)).toMatch(new RegExp(`^${environment} · .+ · Deliveries$`));
    expect(headerOf(page)).toMatch(new RegExp(`^${environment} Deliveries`));
    expect(page.html).not.toContain('<img');
  }
});

it.each([undefined, ' '])('shows no environment for %j', async (environment) => {
  const page = await ServedPage.open(`${await serve(environment)}/log`);

  expect(titleOf(page)).toBe('Log · Deliveries');
  expect(headerOf(page)).toMatch(/^Deliveries /);
});
