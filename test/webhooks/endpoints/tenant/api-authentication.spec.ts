import { useApp } from '../../../support/fixture';
import { SenderApp } from '../../../support/webhooks/sender-app';
import { platforms } from '../../../support/http-platforms';

describe.each(platforms)('the JSON API on %s', (platform) => {
  const { database, keep } = useApp({ database: 'shared' });
  let sender: SenderApp;
  const guards = [{ canActivate: () => true }];

  beforeAll(async () => {
    sender = await SenderApp.start(database.url, {
      platform,
      webhooks: { api: { guards, tenantOf: ({ headers }) => headers['x-tenant'] } },
      deliveries: { admin: { guards, isOperator: () => true, actor: () => 'ada' } },
    });
    keep(sender);
  });

  async function call(method: string, path: string, headers: Record<string, string>, body?: string) {
    const response = await fetch(`${await sender.app.getUrl()}/${path}`, { method, headers, ...(body && { body }) });
    const text = await response.text();
    return [response.status, text === '' ? undefined : JSON.parse(text).code];
  }

  const json = { 'content-type': 'application/json' };
  const bearer = { authorization: 'Bearer abc' };

  describe.each<Record<string, string>>([{ 'sec-fetch-site': 'cross-site' }, { origin: 'https://app.example' }])(
    'a change from another origin (%j)',
    (foreign) => {
      it('needs a bearer token and no cookie', async () => {
        const { tenant, own, id } = await sender.customer();
        const disable = (headers: Record<string, string>) =>
          call(
            'POST',
            `api/webhooks/endpoints/${id}/disable`,
            { 'x-tenant': tenant, ...json, ...foreign, ...headers },
            '{}',
          );
        const refused: Record<string, string>[] = [{}, { ...bearer, cookie: 'a=b' }, { authorization: 'Basic YTpi' }];
        for (const headers of refused) expect(await disable(headers)).toEqual([403, 'FOREIGN_REQUEST']);
        const remove = await call('DELETE', `api/webhooks/endpoints/${id}`, { 'x-tenant': tenant, ...foreign });
        expect(remove).toEqual([403, 'FOREIGN_REQUEST']);
        expect((await own.endpoint(id)).status).toBe('enabled');
        expect(await disable(bearer)).toEqual([204, undefined]);
        expect((await own.endpoint(id)).status).toBe('disabled');
      });

      it('is refused by the operators’ API even then', async () => {
        const headers = { ...json, ...foreign, ...bearer };
        expect(await call('POST', 'admin/deliveries/api/pause', headers, '{}')).toEqual([403, 'FOREIGN_REQUEST']);
      });
    },
  );

  it.each([{}, json])('DELETE needs no body (%j)', async (headers) => {
    const { tenant, own, id } = await sender.customer();
    const answer = await call('DELETE', `api/webhooks/endpoints/${id}`, { 'x-tenant': tenant, ...headers });
    expect(answer).toEqual([204, undefined]);
    expect((await own.endpoints()).items).toEqual([]);
  });

  it('other changes need JSON, and refusals have a code', async () => {
    const { tenant, id } = await sender.customer();
    const path = `api/webhooks/endpoints/${id}/disable`;
    expect(await call('POST', path, { 'x-tenant': tenant })).toEqual([415, 'JSON_REQUIRED']);
    expect(await call('POST', path, json, '{}')).toEqual([403, 'NO_TENANT']);
  });
});
