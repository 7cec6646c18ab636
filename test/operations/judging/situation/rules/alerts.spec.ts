import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { situationKinds } from '../../../../../libs/operations/src/judging/situation/situation';

/**
 * The alert for each kind of finding, or why it needs none. A finding with a `harm` also fires `DeliveriesWorkLost`,
 * `DeliveriesWorkLate` or `DeliveriesWorkAtRisk`. One customer's endpoint fires no alert, because only they can repair
 * it.
 */
const alertsByKind = {
  '`database_down`': '`DeliveriesNotCounted`, `DeliveriesNotJudged`',
  '`not_sending`': '`DeliveriesNothingAttempted`, `DeliveriesHandlerMissing`. Crashes have a `harm`',
  '`obstacle`: a channel has paused itself': '`DeliveriesChannelCannotSend`',
  '`obstacle`: checks were omitted': '`DeliveriesNotJudged`',
  "`obstacle`: a loop, processes that disagree, or a webhook's format, storage key or crashes": 'These have a `harm`',
  "`obstacle`: a process can't claim, or a transport doesn't answer":
    'The work waits, so `DeliveriesNothingAttempted` or `DeliveriesWorkLate` fires, unless another process does it',
  '`obstacle`: no mail relay is set':
    'None. Its emails are cancelled on purpose, as in development. The log and `doctor` report that, and an operator can retry them',
  '`obstacle`: queued emails have expired':
    'None, because the application has set that time. The outage that caused it has its own alert',
  '`obstacle`: emails have lost a copy':
    'None, because their first recipients have them. One dead address in a `bcc` would keep an alert firing',
  '`all_paused`, `paused`':
    "`DeliveriesPaused` for a channel. A paused handler becomes late. A paused endpoint has none, because an operator has chosen to stop that customer's webhooks",
  '`sender_fails`':
    '`DeliveriesSenderRefused`, `DeliveriesSenderAtRisk`, `DeliveriesSenderIgnored`. Unsigned requests have none while they may come from strangers',
  '`most_fail`': "`DeliveriesCannotReachMost`, also for customers' endpoints, because the cause is probably yours",
  '`receiver_fails`, `long_failing`': '`DeliveriesReceiverDown`',
  '`receiver_refuses`, `receiver_rejects`, `stuck`': '`DeliveriesFailing`, `DeliveriesStuck`',
  '`recovered`, `failed`':
    "The application's work has the harm `lost`. In other channels with lanes, `DeliveriesFailing` fires if more than one delivery in 20 fails",
  '`answers_again`':
    "None, because the deliveries go out with their next retry. The application's work becomes late if that is far away",
  '`behind`':
    '`DeliveriesOverdue`, `DeliveriesBacklogGrows`. A planned wait has none until it is late, or will reach `maxAge`',
  '`disabled`': 'None, because the customer has switched the endpoint off, or has left it broken for days',
  '`fine`, `nothing_yet`': 'Nothing is wrong',
};

it('each kind of finding has an alert that exists, or a reason to have none', () => {
  const rules = readFileSync(join(__dirname, '../../../../../docs/observability/alert-rules.yml'), 'utf8');
  const kinds = Object.keys(alertsByKind).join(' ');
  const alerts = Object.values(alertsByKind).flatMap((text) => text.match(/Deliveries[A-Z]\w+/g) ?? []);

  expect(situationKinds.filter((kind) => !kinds.includes(`\`${kind}\``))).toEqual([]);
  expect(alerts.filter((name) => !rules.includes(`- alert: ${name}\n`))).toEqual([]);
});
