import { html, type HtmlValue } from '../../libs/pages/src';
import { createFormatters } from '../../libs/webhook-portal/src/link/locale';
import { diagnosis } from '../../libs/webhook-portal/src/pages/causes';
import { causeLines, conditionBadge, conditionNotice } from '../../libs/webhook-portal/src/pages/condition';
import { subscribedTypes } from '../../libs/webhook-portal/src/pages/endpoints-page';
import { blockingCard } from '../../libs/webhook-portal/src/pages/order';
import { missedNotice, recoveryNotice } from '../../libs/webhook-portal/src/pages/recovery';
import { typeFields } from '../../libs/webhook-portal/src/pages/type-fields';
import type { View } from '../../libs/webhook-portal/src/pages/view';
import { showMessage } from '../../libs/webhook-portal/src/serve/message-actions';

const now = new Date('2026-12-21T09:12:00Z');
const ago = (ms: number): Date => new Date(now.getTime() - ms);
const times = createFormatters('en-GB', 'UTC');
// Each text is replaced by its key, so that the tests don't depend on the wording.
const t = Object.assign((key: string) => html`[${key}]`, { plain: () => '' });
const view = { t, times, root: '', canManage: true, disableAfterDays: 5 } as unknown as View;
const markup = (part: HtmlValue): string => html`${part}`.toString();
/** The tones of a part's badges and notices, and the keys of its texts. */
const shown = (part: HtmlValue) => (markup(part).match(/(?<=\[|"badge |"notice )\w+/g) ?? []).join(' ');
const endpoint = (condition: object, fields?: object) =>
  ({
    id: 'e',
    disabledAt: now,
    ...fields,
    condition: { since: now, waiting: 0, failed: 0, missed: 0, ...condition },
  }) as never;

beforeAll(() => void jest.spyOn(Date, 'now').mockReturnValue(now.getTime()));

it.each([
  [{ status: 400 }, 'bad answered adviceRefused'],
  [{ status: 410 }, 'bad answered adviceGone'],
  [{ status: 413 }, 'bad answered adviceTooLarge'],
  [{ status: 418 }, 'bad answered adviceOtherStatus'],
  [{ status: 429 }, 'bad answered adviceTooMany'],
  [{ status: 502 }, 'bad answered adviceGateway'],
  [{ reason: 'no_answer' }, 'bad no_answer adviceNoAnswer'],
  [{ reason: 'closed' }, 'bad closed adviceClosed'],
  [{ reason: 'disabled' }, 'plain endpoint_disabled adviceDisabled'],
  [{ reason: 'interrupted' }, 'plain interrupted adviceInterrupted'],
  [{ reason: 'certificate' }, 'bad certificate adviceCertificate'],
  [{ reason: 'certificate', tls: 'not_yet_valid' }, 'bad tls_not_yet_valid adviceNotYetValid'],
  [{ reason: 'certificate', tls: 'self_signed' }, 'bad tls_self_signed adviceAuthority'],
  [{ reason: 'certificate', tls: 'untrusted' }, 'bad tls_untrusted adviceAuthority'],
  [{ reason: 'certificate', tls: 'wrong_name' }, 'bad tls_wrong_name adviceWrongName'],
  [{ reason: 'certificate', tls: 'incomplete_chain' }, 'bad tls_incomplete_chain adviceChain'],
  [{ reason: 'certificate', tls: 'handshake' }, 'bad tls_handshake adviceHandshake'],
] as const)('gives the advice that fits an attempt with %j', (cause, expected) => {
  expect(shown(diagnosis(view, { reason: 'answered', ...cause }))).toBe(expected);
});

it.each([
  [{ label: 'failing', blocked: 1 }, 'bad failing bad failingSince blockedCount'],
  [{ label: 'blocked' }, 'warn blockedLabel warn blockedCount blockedAdvice'],
  [{ label: 'behind', waiting: 1 }, 'warn behind warn behindSince behindAdvice'],
  [{ label: 'behind', delayedBy: 'rate_limit' }, 'warn behind warn behindSince behindAtLimit'],
  [{ label: 'behind', delayedBy: 'sender' }, 'warn behind warn behindSince behindAtSender'],
  [{ label: 'unconfirmed' }, 'plain unconfirmed plain unconfirmedText'],
  [{ label: 'working', waiting: 1, missed: 1, capped: true }, 'good working info missedMany waitingText openMissed'],
  [{ label: 'working', waiting: 9, missed: 1, capped: true }, 'good working info waitingCount waitingText openMissed'],
])('explains an endpoint with the condition %j', (condition, expected) => {
  const own = endpoint(condition);
  expect(shown([conditionBadge(view, own), conditionNotice(view, own, false), missedNotice(view, own)])).toBe(expected);
});

it.each([
  ['manual', 5, 'disabledByYou'],
  ['gone', 5, 'disabledGone'],
  ['failing', 4, 'disabledFailingFor'],
])('says why an endpoint is disabled, and offers no resend: %s, %i days', (disabledReason, disableAfterDays, key) => {
  const own = endpoint({ label: 'disabled', failed: 1, missed: 1 }, { status: 'disabled', disabledReason });
  const notices = [conditionNotice({ ...view, disableAfterDays }, own, false), missedNotice(view, own)];
  expect(shown(notices)).toBe(`warn ${key} thenResend enable`);
});

it('shows the result of a recovery for an hour', () => {
  const recovery = (ms: number) =>
    recoveryNotice(view, endpoint({}), { count: 1, accepted: 1, endedAt: ago(ms) } as never);
  expect([recovery(3_600_000), recovery(3_600_001)].map(shown)).toEqual(['good recovered', '']);
});

it('reloads the page of a resent message for two minutes', async () => {
  const message = { createdAt: now, endpoints: [{ endpointId: 'e', state: 'waiting', attempts: [] }] };
  const webhooks = { forPortal: { endpoints: () => [] }, message: () => message };
  const after = (ms: number) =>
    showMessage({ view, webhooks, query: new URLSearchParams(`pending=e.0.${ago(ms).getTime()}`) } as never, 'm');
  expect([await after(119_999), await after(120_000)]).toMatchObject([{ isWaiting: true }, { isWaiting: false }]);
});

it('lists five blocking messages and three rejected types, and never "and 1 more" type', () => {
  const blocking = (count: number) => {
    const items = Array(count).fill({ endpoints: [{ endpointId: 'e', state: 'waiting', blocks: 1 }] });
    return shown(blockingCard(view, endpoint({}), { items } as never)).match(/showAll|skipMessage/g);
  };
  expect([5, 6].map(blocking)).toEqual([Array(5).fill('skipMessage'), ['showAll', ...Array(5).fill('skipMessage')]]);
  expect(causeLines(view, endpoint({ label: 'rejecting', rejected: Array(4).fill({}) }))).toHaveLength(3);
  const types = (count: number) => subscribedTypes(view, endpoint({}, { eventTypes: Array(count).fill('a') }), 1);
  expect([2, 3].map(types).map(shown)).toEqual(['', 'moreTypes']);
});

it('offers a pattern for each group, and deprecated types and other patterns only where they are chosen', () => {
  const catalog = [{ type: 'a.b.c' }, { type: 'a.old', deprecated: true }, { type: 'ping' }] as never;
  const offered = (...chosen: string[]) =>
    markup(typeFields(view, chosen, catalog, false)).match(/(?<=name="eventTypes" value=")[^"]+/g);
  expect(offered()).toEqual(['a.*', 'a.b.c', 'ping']);
  expect(offered('a.old', 'a.b.*', 'a.x.*')).toEqual(['a.*', 'a.b.*', 'a.b.c', 'a.old', 'ping']);
});

it('writes durations in seconds from a second on, and labels charts as precisely as their steps', () => {
  expect([999, 1_000, 1_260].map((ms) => times.duration(ms)).join()).toMatch(/^999 ms,1 sec,1\.3 secs?$/);
  const labels = [3_600_000, 3_600_001, 86_399_999, 86_400_000].map((stepMs) => times.step(now, stepMs));
  expect(labels.join()).toMatch(/^0?9:12,Mon,? 0?9,Mon,? 0?9,21 Dec$/);
});
