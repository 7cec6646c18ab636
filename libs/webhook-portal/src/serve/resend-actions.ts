import { dayMs, minuteMs } from '../../../utils/src';
import { resendPage } from '../pages/resend-page';
import type { Redirect, Page } from '../pages/view';
import { redirectToEndpoint } from './endpoint-actions';
import { FieldErrors } from './field-errors';
import { read } from './read';
import { idempotencyOption, type Visit } from './visit';

/** Sends everything that an endpoint has missed. */
export async function recover({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  await webhooks.recover(id, idempotencyOption(form));
  return redirectToEndpoint(id);
}

/** Shows the page that counts an endpoint's failed messages between two times. Default: in the last 24 hours. */
export async function countFailed({ view, webhooks, query }: Visit, id: string): Promise<Page> {
  const { t, times } = view;
  const endpoint = await webhooks.endpoint(id);
  const errors = new FieldErrors<'from' | 'until'>(view);
  const entered = { from: query.get('from') ?? query.get('since') ?? '', until: query.get('until') ?? '' };
  const readTime = (name: 'from' | 'until'): Date | undefined =>
    errors.read(name, entered[name], (text) => read.time(text, name, times.zone));
  // Fields have no seconds, so the current minute is included.
  const until = readTime('until') ?? new Date(Math.ceil(Date.now() / minuteMs) * minuteMs);
  const from = readTime('from') ?? new Date(until.getTime() - dayMs);
  if (errors.isEmpty && from >= until) errors.all.until = t('untilBeforeFrom');
  const fieldValue = (name: 'from' | 'until', at: Date): string =>
    errors.all[name] && entered[name] ? entered[name] : times.field(at);
  const counted = errors.isEmpty && endpoint.status === 'enabled' && (await webhooks.countFailed(id, { from, until }));
  return resendPage(view, {
    endpoint,
    input: { from: fieldValue('from', from), until: fieldValue('until', until) },
    errors: errors.all,
    counted: counted ? { ...counted, from, until } : undefined,
  });
}

/** Resends the failed messages that the visitor has counted, and redirects to the endpoint. */
export async function resendFailed({ webhooks, form }: Visit, id: string): Promise<Redirect> {
  const readTime = (name: string): Date => read.time(form.get(name), name);
  const from = readTime('from');
  const until = readTime('until');
  const asOf = readTime('asOf');
  const hasBegun = async (): Promise<boolean> => ((await webhooks.resendProgress(id))?.startedAt ?? 0) > asOf;
  try {
    // What was counted is sent once, also after a double click.
    if (!(await hasBegun())) {
      await webhooks.resendFailed(id, { from, until, asOf, spreadOver: form.get('over') === '10m' ? '10m' : 0 });
    }
  } catch (error) {
    if (!(await hasBegun())) throw error;
  }
  return redirectToEndpoint(id, '?resent');
}
