import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { CanActivate, ExecutionContext } from '@nestjs/common';
import { gaveUp } from 'nest-deliveries';
import { EmailQueue, emailSent, queuedEmail } from 'nest-deliveries/email';
import { seriousFindings } from '../../support/operators/axe';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { ServedPage } from '../../support/operators/served-page';
import { handlerOf } from '../../support/handlers/handlers';
import { compileDeliveriesApp } from '../../support/deliveries-app';
import { useApp } from '../../support/fixture';
import { until } from '../../support/until';
import { ada, queueImports, refusal, reset } from '../../support/channels/email-queue';
import { isLongRun, longOnly } from '../../support/long-run';

const fixture = useApp({ database: 'shared' });
const search = `search?q=${encodeURIComponent(ada)}`;
/** What the tables hold, and pages must put into words. */
const rawNames = /email_queue|email_sent|gave_up|email-to:|toHash|queuedEmailTo|\b[0-9a-f]{24}\b/;
let root: string;
let queued: EmailQueue;
const ids: Record<string, string> = {};

class OperatorGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest();
    request.user = { name: /operator=(\w+)/.exec(request.headers.cookie ?? '')?.[1] };
    return true;
  }
}

beforeAll(async () => {
  const reactions = [
    handlerOf(emailSent(queuedEmail, 'email-queue'), { name: 'invoice-sent' }),
    handlerOf(gaveUp(queuedEmail, 'email-queue'), { name: 'invoice-lost' }),
  ];
  const module = await compileDeliveriesApp(fixture.database.url, reactions, {
    retry: { first: '1h', max: '1h' },
    imports: queueImports(({ code }) => code && Promise.reject(refusal(code))),
    admin: { guards: [OperatorGuard], isOperator: () => true, canSeePayload: ({ user }: any) => user.name === 'grace' },
  });
  const app = module.createNestApplication({ logger: false });
  fixture.keep(app);
  await app.listen(0, '127.0.0.1');
  root = `${await app.getUrl()}/admin/deliveries/`;
  queued = app.get(EmailQueue);
  const emails = { sent: {}, failed: { code: 550 }, waiting: { code: 452, template: 'reset' } };
  for (const [name, mail] of Object.entries(emails)) {
    const options = name === 'waiting' ? {} : { group: 'invoices', data: { invoiceId: 7 } };
    ids[name] = (await queued.sendMail({ ...reset, ...mail }, options)).deliveries[0]!.id;
  }
  await fixture.reach(3);
  await until('one waits', async () => (await fixture.rows(`last_error = '452' AND claim_token IS NULL`)).length);
  ids.reaction = (await fixture.rows(`lane = 'invoice-sent'`))[0].id;
});

const open = (path: string, operator = 'grace') => ServedPage.open(root + path, `operator=${operator}`);

it('finds the emails to an address for those who may see recipients, and says what happened', async () => {
  const rows = (await open(search)).rows('Deliveries');
  expect(rows).toEqual([
    expect.stringMatching(/^Queued email \(reset\) .*Retrying .*put the email off/),
    expect.stringMatching(/^Queued email \(invoices\) .*Failed .*refused the email/),
    expect.stringMatching(/^Queued email \(invoices\) .*Succeeded/),
  ]);
  expect((await open('search?q=copy@example.com')).text).toMatch(/^Nothing found.*only by its first recipient/);
  expect((await open(search, 'bob')).text).toMatch(/^Nothing found.*Recipients were not searched/);
});

it('speaks of the email on its page, and leads to the others to the same address', async () => {
  const failed = await open(`messages/${ids.failed}`);
  expect(failed.headline).toBe('This email was not sent');
  expect(failed.text).toMatch(/stored encrypted.*"invoiceId": 7/);
  expect((await open(`messages/${ids.waiting}`)).headline).toBe('This email has not been sent yet');
  const sent = await open(`messages/${ids.sent}`);
  expect(sent.heading).toMatch(/The relay accepted this email.*can’t be sent again/);
  expect(sent.text).not.toContain('Run again');

  const story = await failed.follow(/All emails to this address/);
  expect(story.headline).toBe('The emails to one address');
  expect(story.text.match(/Queued email/g)).toHaveLength(3);
  expect(story.text.match(/To the mail server/g)).toHaveLength(3);
  expect(story.text).not.toMatch(/Recorded Queued|email-queue/);
  expect(story.text).not.toMatch(rawNames);
});

it('shows no hash, raw event type or token on any page, and an address only on that of an unsent email', async () => {
  const lists = ['now', 'messages', 'messages?status=failed', 'failures', 'handlers'];
  const handlers = ['email.handlers&lane=email-queue', 'handlers&lane=invoice-sent', 'handlers&lane=invoice-lost'];
  const paths = [
    ...lists,
    ...handlers.map((query) => `receiver?channel=${query}`),
    ...Object.values(ids).map((id) => `messages/${id}`),
    `run-again?id=${ids.reaction}`,
  ];
  const leaks: string[] = [];
  for (const path of paths) {
    const { status, text, html } = await open(path);
    const isUnsentEmail = [ids.failed, ids.waiting].some((id) => path === `messages/${id}`);
    const secrets = isUnsentEmail ? /CANARY|Reset your/ : /CANARY|Reset your|ada@example/;
    const leak = new RegExp(`.{0,40}(${rawNames.source}).{0,20}`).exec(text) ?? secrets.exec(html);
    if (status !== 200 || leak) leaks.push(`${path} ${status}: ${leak?.[0]}`);
  }
  expect(leaks).toEqual([]);
});

it('says when an email expires, and that a retry has skipped an expired one', async () => {
  const queue = async (code: number, expiresAt: Date) =>
    (await queued.sendMail({ to: 'bob@example.com', text: 'Hello', code }, { expiresAt })).deliveries[0]!.id;
  const waiting = await queue(452, new Date(Date.now() + 600_000));
  const failed = await queue(550, new Date('2200-01-01'));
  await until('both were tried', async () => {
    return (await fixture.rows(`id IN ('${waiting}', '${failed}') AND last_error IS NOT NULL`)).length === 2;
  });
  expect((await open(`messages/${waiting}`)).headline).toMatch(
    /^This email has not been sent yet, and expires at .*\d/,
  );
  expect((await open(`messages/${failed}`)).headline).toBe('This email was not sent');

  await fixture.database.query(
    `UPDATE deliveries.deliveries SET payload = payload || '{"expiresAtMs": 0}' WHERE id = $1`,
    [failed],
  );
  const page = await open(`messages/${failed}`);
  expect(page.headline).toMatch(/^This email expired at .*, and will not be sent$/);
  await page.click('Retry now');
  await until('it has ended', async () => (await fixture.rows(`last_error = 'email_expired'`)).length);
  expect((await open(`messages/${failed}`)).heading).toMatch(/This email was skipped.*expired before it could be sent/);
  const now = await until('the overview names it', async () => {
    const { text } = await open('');
    return text.includes('1 email expired unsent') && text;
  });
  expect(now).toMatch(/Expired unsent\s*1/);
});

describeInBrowser('queued emails in the dashboard', () => {
  it('lead from the search to a failed email on each screen', async () => {
    const browser = fixture.keep(await TestBrowser.launch());
    const folder = join(__dirname, '../../admin/browser/screenshots');
    for (const [width, colorScheme] of [...longOnly([1280, 'light']), [390, 'dark']] as const) {
      const context = await browser.context({ viewport: { width, height: 800 }, colorScheme });
      await context.addCookies([{ name: 'operator', value: 'grace', url: new URL(root).origin }]);
      const page = await browser.page(context);
      const look = async (name: string) => {
        expect(await page.evaluate<number>('document.documentElement.scrollWidth - innerWidth')).toBe(0);
        expect(await seriousFindings(page)).toEqual([]);
        if (!isLongRun && !process.env.SHOTS) return;
        mkdirSync(folder, { recursive: true });
        await page.screenshot({ path: join(folder, `${name}-${width}.png`), fullPage: true });
      };
      await page.goto(root + search);
      await look('email-search');
      await page.locator(`a[href$="${ids.failed}"]`).click();
      await page.getByRole('heading', { name: 'This email was not sent' }).waitFor();
      await look('failed-email');
      await context.close();
    }
    browser.requireContent();
  });
});
