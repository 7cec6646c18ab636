import { join } from 'node:path';
import { checkout, lastRelease } from '../support/releases/checkout';
import { useApp } from '../support/fixture';
import { until } from '../support/until';
import type { SenderApp } from '../support/webhooks/sender-app';
import { arabic } from './support/arabic';
import { german } from './support/german';
import { open, startWithPortal } from '../support/webhooks/portal-visitor';

const { database, keep } = useApp({ database: 'shared' });
let sender: SenderApp;

/** Every text of the last release with all its placeholders, as a complete translation has them. */
const { english: releasedTexts } = require(join(checkout(lastRelease), 'libs/webhook-portal/src/texts/english'));
// The changelog says to remove this one.
const { spanHint: _, ...keptTexts } = releasedTexts;
const marked = (text: unknown): unknown =>
  typeof text === 'string'
    ? `«${text}»`
    : Object.fromEntries(Object.entries(text as object).map(([name, each]) => [name, marked(each)]));

const texts = {
  nl: marked(keptTexts) as object,
  de: german,
  ar: arabic,
  zh: { endpoints: '端点' },
  'zh-TW': { endpoints: '端點' },
  pt: { endpoints: 'Pontos finais', messages: 'Mensagens' },
  pt_br: { endpoints: 'Pontos de extremidade' },
  'es-MX': { endpoints: 'Puntos de conexión' },
  'sr-Latn': { endpoints: 'Krajnje tačke' },
  'en-GB': { endpoints: 'End points' },
  // As translation tools export them.
  it: { endpoints: '', messages: ' ', waitingCount: '' as never, sendTest: 'Prova' },
  'pt-AO': { endpoints: '', messages: null as never },
  sv: { endpoints: '', waitingCount: { one: '', other: '{{count}} väntar.' } },
  da: { waitingCount: { one: '{{ count }} venter.', other: '{ count } venter.' } },
  fi: { waitingCount: { one: '{count} odottaa.', other: '' } },
  yi: { endpoints: 'ענדפּונקטן' },
};

beforeAll(async () => {
  sender = keep(await startWithPortal(database.url, { portal: { texts } }));
});

const rootOf = (html: string) => /<html lang="([^"]+)" dir="(\w+)">.*?<title>(.*?) · /s.exec(html)!.slice(1);

it.each([
  ['zh-TW', 'zh-TW', 'ltr', '端點'],
  ['zh-HK', 'zh-HK', 'ltr', '端點'],
  ['zh-Hant', 'zh-Hant', 'ltr', '端點'],
  ['zh-CN', 'zh-CN', 'ltr', '端点'],
  ['PT-br', 'pt-BR', 'ltr', 'Pontos de extremidade'],
  ['pt-PT', 'pt-PT', 'ltr', 'Pontos finais'],
  ['es-AR', 'es-AR', 'ltr', 'Puntos de conexión'],
  ['sr-Cyrl, de;q=0.5', 'de', 'ltr', 'Endpunkte'],
  ['en-US', 'en-US', 'ltr', 'Endpoints'],
  ['en-GB', 'en-GB', 'ltr', 'End points'],
  ['ar-EG', 'ar-EG', 'rtl', 'نقاط النهاية'],
  ['he', 'en', 'ltr', 'Endpoints'],
  ['yi', 'yi', 'rtl', 'ענדפּונקטן'],
  ['de;q=0', 'en', 'ltr', 'Endpoints'],
  ['zh;q=0.9, de', 'de', 'ltr', 'Endpunkte'],
  [`${'fr,'.repeat(19)}de`, 'de', 'ltr', 'Endpunkte'],
  [`${'fr,'.repeat(20)}de`, 'en', 'ltr', 'Endpoints'],
  ['ar;q=0, zh;q=0.2, de-AT;q=0.9', 'de-AT', 'ltr', 'Endpunkte'],
  ['*, en-abcd-abcd, constructor', 'en', 'ltr', 'Endpoints'],
])('a browser that accepts %s gets %s, %s', async (accepted, ...expected) => {
  const { html } = await open(sender, { tenant: 't' }, 'endpoints', { headers: { 'accept-language': accepted } });
  expect(rootOf(html)).toEqual(expected);
});

it('takes missing regional texts from the language, and then from English', async () => {
  const { html } = await open(sender, { tenant: 't', locale: 'pt_BR' }, 'endpoints');
  expect(html).toMatch(/Pontos de extremidade<.*Mensagens<.*Events</s);
});

it('counts in English in the texts that a translation lacks, and isolates them on right-to-left pages', async () => {
  const { tenant, id, own, receiver, publish } = await sender.customer();
  receiver.answer(() => 500);
  await publish();
  await until('it failed', async () => (await own.endpoint(id)).lastAttempt);
  const textIn = async (locale: string) => (await open(sender, { tenant, locale }, `endpoints/${id}`)).text;
  expect(await textIn('zh')).toContain('1 message is waiting.');
  expect(await textIn('de')).toMatch(/Test senden.*1 message is waiting\./);
  const mixed = await textIn('ar');
  expect(mixed).toContain('رسالة واحدة قيد الانتظار.');
  expect(mixed).toContain('\u2068Send missed messages\u2069');
  expect(mixed).not.toContain('\\u206');
});

it('shows the language, and then English, for an empty text', async () => {
  const htmlIn = async (locale: string) => (await open(sender, { tenant: 't', locale }, 'endpoints')).html;
  expect(await htmlIn('it')).toMatch(/>Endpoints<.*>Messages</s);
  expect(await htmlIn('pt-AO')).toMatch(/Pontos finais<.*Mensagens</s);
});

it('fills in placeholders with double braces or spaces, and skips empty plural forms', async () => {
  const { tenant, id, own, receiver, publish } = await sender.customer();
  receiver.answer(() => 500);
  await publish();
  await until('it failed', async () => (await own.endpoint(id)).lastAttempt);
  const textIn = async (locale: string) => (await open(sender, { tenant, locale }, `endpoints/${id}`)).text;
  expect(await textIn('sv')).toContain(' 1 väntar.');
  expect(await textIn('da')).toContain(' 1 venter.');
  expect(await textIn('fi')).toContain('1 message is waiting.');
  expect(await textIn('it')).toContain('1 message is waiting.');
});

it('keeps a complete translation of the last release, and shows the newer texts in English', async () => {
  const { tenant, id, own, publish } = await sender.customer();
  await own.disable(id);
  await publish();
  await until('it failed', async () => (await own.endpoint(id)).condition.failed === 1);
  await own.enable(id);
  const { text } = await open(sender, { tenant, locale: 'nl' }, `endpoints/${id}/missed`);
  expect(text).toMatch(
    /«Missed messages» «From» «Until» .* The times select .*«1 message has failed\.» «Send the missed message now»/,
  );
});

it('refuses a name that is no language, and a misspelled text', async () => {
  await expect(startWithPortal(database.url, { portal: { texts: { Portuguese: {} } } })).rejects.toThrow(
    /texts\.Portuguese must be a language.*pt-BR/,
  );
  await expect(startWithPortal(database.url, { portal: { texts: { de: { serach: '' } as never } } })).rejects.toThrow(
    'has the unknown text serach',
  );
  const outdated = { spanHint: 'Die Zeiten gelten für den Fehler.', resendNow: { other: 'Nachsenden' } } as never;
  await expect(startWithPortal(database.url, { portal: { texts: { de: outdated } } })).rejects.toThrow(
    'has the unknown texts spanHint, resendNow',
  );
});
