// Two customers and two operators read every route that the application has registered, behind a cache.
import { type RunningShop, tokenOf } from './running-shop';

/** Returns the two callers of a route, and the text that only the first may see. */
function callersOf(shop: RunningShop, route: string): { first: string; second: string; secret: RegExp } {
  if (route.startsWith('admin/')) return { first: 'grace', second: 'linus', secret: /order-of-/ };
  return { first: 'ada', second: 'bob', secret: new RegExp(`${new URL(shop.receivers.ada.url).host}\\b|order-of-ada`) };
}

/** Fills in the ids of things that the first caller may see. */
async function pathFiller(shop: RunningShop): Promise<(route: string) => string> {
  const read = async (user: string, path: string) => (await shop.call(user, shop.urlOf(path))).json;
  const endpoint = (await read('ada', 'api/webhooks/endpoints')).items[0].id;
  const message = (await read('ada', 'api/webhooks/messages')).items[0].id;
  const delivery = (await read('grace', 'admin/deliveries/api/deliveries?handler=review')).deliveries[0].id;
  return (route) =>
    route.startsWith('admin/')
      ? route.replace(':id', delivery)
      : route.replace(/(?<=endpoints\/):\w+/, endpoint).replace(/(?<=messages\/):\w+/, message);
}

/** Each GET route answers a repeated request as it did the first, and shows nobody what only another caller may see. */
export async function expectOwnAnswers(shop: RunningShop): Promise<void> {
  const fillIn = await pathFiller(shop);
  // The pages behind links have a URL for each customer.
  const routes = shop.getRoutes.filter((route) => /^(admin|api|webhooks)\b(?!\/link\/)/.test(route));
  const problems: string[] = [];
  const withSecret: string[] = [];

  for (const route of routes) {
    const { first, second, secret } = callersOf(shop, route);
    const read = async (user: string) => {
      const headers = { authorization: `Bearer ${tokenOf(user)}` };
      const response = await fetch(shop.urlOf(fillIn(route)), { headers, redirect: 'manual' });
      // Pages let a long URL break.
      const text = (await response.text()).replaceAll('<wbr />', '');
      return { kind: `${response.status} ${response.headers.get('content-type')}`, text };
    };
    const answers = [await read(first), await read(second), await read(first)] as const;
    const [own, other, repeated] = answers;
    if (secret.test(own.text)) withSecret.push(route);
    if (secret.test(other.text)) problems.push(`${route} shows ${second} the data of ${first}`);
    if (repeated.kind !== own.kind || secret.test(repeated.text) !== secret.test(own.text)) {
      problems.push(`${route} answers ${repeated.kind} after ${own.kind}`);
    }
    const wrong = answers.find(({ kind, text }) => kind.startsWith('5') || /^\{"(data|success)"/.test(text));
    if (wrong) problems.push(`${route} answers ${wrong.kind}: ${wrong.text}`);
  }

  expect(problems).toEqual([]);
  expect(routes.length).toBeGreaterThan(50);
  expect(withSecret).toEqual(
    expect.arrayContaining([
      'admin/deliveries/api/deliveries/:id',
      'admin/deliveries/messages/:id',
      'api/webhooks/endpoints',
      'webhooks/endpoints',
    ]),
  );
}
