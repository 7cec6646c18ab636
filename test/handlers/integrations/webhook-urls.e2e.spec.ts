import { join } from 'node:path';
import { answerOk, startReceiver } from '../../support/servers/raw-receiver';
import { runTs } from '../../support/ts-child';

it("keeps the path and query of a receiver's URL from Sentry and other tools, and Sentry's baggage from the receiver", async () => {
  const receiver = await startReceiver((connection) =>
    connection.received.includes('/cut') ? connection.socket.destroy() : answerOk(connection),
  );
  const paths = ['/hook?code=CANARY', "/services/CANARY/$&$'%C3%A4", '/cut/CANARY'];
  const args = paths.map((path) => receiver.origin + path);
  const { stdout, stderr } = await runTs(join(__dirname, 'webhook-urls.child.ts'), { args });
  receiver.close();
  expect(stderr).toBe('');
  expect(stdout).not.toContain('CANARY');

  const { uploaded, published } = JSON.parse(stdout);
  const items = uploaded.flatMap(([, each]: any) => each.map(([, item]: any) => item));
  const shown = `${receiver.origin}/redacted`;
  const { breadcrumbs } = items.find(({ exception }: any) => exception);
  expect(breadcrumbs.map(({ data }: any) => data.url)).toEqual([shown, shown]);
  const { spans } = items.find(({ transaction }: any) => transaction === 'attempts');
  expect(spans.filter(({ data }: any) => data['url.full'] === shown)).toHaveLength(3);
  expect(published).toContainEqual([receiver.origin, '/redacted', expect.stringContaining('POST /redacted ')]);

  // One connection, so each request replaced the path of the previous one.
  expect(receiver.accepted).toHaveLength(1);
  const { received } = receiver.accepted[0]!;
  expect(received.match(/(?<=POST )\S+/g)).toEqual(paths);
  expect(received.match(/^sentry-trace:/gm)).toHaveLength(3);
  expect(received).not.toMatch(/baggage|sentry-public_key/i);
});
