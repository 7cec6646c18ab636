import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { runInNewContext } from 'node:vm';

// Runs the script with which docs/webhooks/customers.md embeds the portal, on a stand-in for the page.

const guide = readFileSync(join(__dirname, '../../docs/webhooks/customers.md'), 'utf8');
const script = /<script type="module">(.*?)<\/script>/s.exec(guide)![1]!;
const origin = 'https://acme.example';

function embed(answer: Response) {
  const frame = { contentWindow: {}, style: { height: '' }, src: '' };
  const listeners: ((event: object) => void)[] = [];
  const ended: Promise<void> = runInNewContext(`(async () => {${script}})()`, {
    URL,
    document: { getElementById: () => frame },
    fetch: async () => answer,
    addEventListener: (_type: string, listener: (event: object) => void) => listeners.push(listener),
  });
  const reportHeight = (source: object, webhookPortalHeight: number) =>
    listeners.forEach((listener) => listener({ source, origin, data: { webhookPortalHeight } }));
  return { frame, ended, reportHeight };
}

it('the iframe takes the height of its own portal, and not that of a second customer’s', async () => {
  const { frame, ended, reportHeight } = embed(Response.json({ url: `${origin}/webhooks/link` }));
  await ended;

  reportHeight(frame.contentWindow, 500);
  reportHeight({}, 900);

  expect(frame).toMatchObject({ src: `${origin}/webhooks/link`, style: { height: '500px' } });
});

it('the iframe loads nothing if the link is refused', async () => {
  const { frame, ended } = embed(Response.json({ message: 'Unauthorized' }, { status: 401 }));

  await expect(ended).rejects.toThrow('401');
  expect(frame.src).toBe('');
});
