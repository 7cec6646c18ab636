// People get their own layout and words. A file or pipe keeps the output that scripts parse.
import { DeliveryChannel, type DeliveryEvent, deliveryEvent, failed, gaveUp, retry } from 'nest-deliveries';
import { queuedEmail } from 'nest-deliveries/email';
import { refusal, reset, useQueue } from '../support/channels/email-queue';
import { handlerOf } from '../support/handlers/handlers';
import { until } from '../support/until';
import { inTerminal } from '../support/operators/in-terminal';
import { runBin } from '../support/operators/commands';

const fixture = useQueue();
const uuidPattern = /[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g;

async function piped(line: string): Promise<string> {
  const { code, stdout, stderr } = await runBin(line.split(' '), { DATABASE_URL: fixture.database.url });
  expect({ code, stderr }).toEqual({ code: 0, stderr: '' });
  return stdout;
}

const shown = (columns: number, line: string): Promise<string> => inTerminal(columns, () => piped(line));

/** Replaces ids, times and durations by texts that are the same in each run. */
const stable = (output: string): string =>
  output
    .replaceAll(uuidPattern, '00000000-0000-0000-0000-000000000000')
    .replaceAll(/\d{4}-\d\d-\d\d \d\d:\d\d:\d\d/g, '2026-03-01 08:30:00')
    .replaceAll(/(,|\n ) took [^,\n]+/g, '');

describe('list and story', () => {
  const orderPaid = deliveryEvent<{ id: string }>('order_paid', { subject: ({ id }) => id });

  @DeliveryChannel({ name: 'warehouse', maxAge: '1d', retry: ['1h'] })
  class Warehouse {
    deliveries = ({ type }: DeliveryEvent) =>
      type === 'order_paid' ? [{ destination: 'berlin\u001B[2J', payload: null, orderingKey: 'stock' }] : [];
    send = async () => retry(503);
  }

  const app = fixture.shareApp({
    providers: [
      Warehouse,
      handlerOf(orderPaid, { name: 'update-the-customer-relationship-system' }, () => failed('unknown_customer')),
      handlerOf(gaveUp(queuedEmail, 'email-queue'), { name: 'lost' }),
    ],
  });

  beforeEach(async () => {
    const { recorder, emails } = app((mail) => (mail.template ? Promise.reject(refusal(550)) : {}));
    await recorder.emit(orderPaid({ id: 'ord_1' }));
    // The list is ordered by when deliveries ended, so the handler must fail before the email does.
    await until('the handler has failed', async () => (await fixture.rows(`status = 'failed'`)).length === 1);
    await emails.sendMail(reset);
    await emails.sendMail({ ...reset, template: 'reset' }, { about: 'ord_1' });
    await until('each has had an attempt', async () => {
      const ended = await fixture.rows(`status <> 'pending' OR last_error IS NOT NULL`);
      return ended.length === 5;
    });
  });

  it('list fits a terminal, with whole ids and without internal names', async () => {
    const ids = (await fixture.deliveries()).map(({ id }) => id).toSorted();
    for (const columns of [80, 120, 0]) {
      const output = await shown(columns, 'list');
      expect(output.split('\n').filter(({ length }) => length > (columns || 80))).toEqual([]);
      expect(output.match(uuidPattern)!.toSorted()).toEqual(ids);
      expect(output).not.toMatch(/email_queue|email-to:|email\.handlers/);
      expect(output).not.toContain('\u001B');
    }
    expect((await shown(20, 'list')).match(uuidPattern)!.toSorted()).toEqual(ids);
    expect(stable(await shown(80, 'list --error unknown_customer'))).toBe(
      'CREATED (UTC)        STATUS  RECEIVER               TYPE        ERROR\n' +
        '2026-03-01 08:30:00  failed  update-the-customer-…  order_paid  unknown_customer\n' +
        '  00000000-0000-0000-0000-000000000000, about ord_1, 1 attempt\n',
    );
    expect(await shown(120, 'list --status failed')).toMatch(
      /failed +email-queue +Queued email \(reset\) +550\n[^]*failed +update-the-customer-relationship-system /,
    );
    expect(stable(await shown(80, 'list --state retrying'))).toBe(
      'CREATED (UTC)        STATUS    RECEIVER   TYPE        ERROR\n' +
        '2026-03-01 08:30:00  retrying  warehouse  order_paid  503\n' +
        '  00000000-0000-0000-0000-000000000000, about ord_1, to berlin\\u001b[2J\n' +
        '  key stock, 1 attempt, due 2026-03-01 08:30:00\n',
    );
  });

  it('list prints all columns in one line to a pipe, and the same JSON to both', async () => {
    const [headings, row, end] = (await piped('list --error 550')).split('\n').map((line) => line.split(/ {2,}/));

    expect(headings!.join()).toBe('CREATED,STATUS,CHANNEL,DESTINATION,KEY,ATTEMPTS,ERROR,DUE,RECEIVER,TYPE,SUBJECT,ID');
    expect(row!.slice(1, -1).join()).toBe(
      'failed,email.handlers,email-queue (email_queue:mail),-,1,550,-,email-queue,email_queue:mail,ord_1',
    );
    expect(end).toEqual(['']);
    expect(await shown(80, 'list --status failed --json')).toBe(await piped('list --status failed --json'));
  });

  it('story has the same words for a terminal and a pipe', async () => {
    const words =
      / {2}Queued email \(reset\)\n +Email: To the mail server +failed .*\n.* Recorded Failure of a queued email\n/;
    expect(await shown(120, 'story ord_1')).toMatch(words);
    expect(await piped('story ord_1')).toMatch(words);
  });
});
