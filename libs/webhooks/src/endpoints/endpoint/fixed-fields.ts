// Fields that `create` or `update` can't apply. A call that asks for them is refused, because it would otherwise seem to
// have switched an endpoint off, or to have replaced its secret.
import { isDeepStrictEqual } from 'node:util';
import { WebhookInputError } from '../../core/errors';
import type { NewEndpoint, WebhookEndpoint } from './endpoint-views';

type Status = WebhookEndpoint['status'];

/** The fields with which other systems say that an endpoint is switched on, and those that say the opposite. */
const enablingField = /^(status|(is_?)?(enabled|active))$/i;
const disablingField = /^(is_?)?(disabled|inactive|paused)$/i;

const yes = /^(true|1|enabled|active)$/i;
const no = /^(false|0|disabled|inactive)$/i;

/**
 * Checks that no field such as `disabled` asks for another status than this one.
 *
 * @throws WebhookInputError
 */
export function refuseOtherStatus(given: object, status: Status): void {
  for (const [field, value] of Object.entries(given)) {
    const isEnabling = enablingField.test(field);
    if (value === undefined || value === null || !(isEnabling || disablingField.test(field))) continue;
    const expected = isEnabling === (status === 'enabled') ? yes : no;
    if (!expected.test(String(value))) refuseField(field, 'only disable(id) and enable(id) switch an endpoint');
  }
}

/**
 * Checks that an update changes only settings. A caller may pass a whole endpoint, so only differing values count.
 *
 * @throws WebhookInputError
 */
export function refuseFixedChanges(changes: object, stored: WebhookEndpoint): void {
  const { secret, format, schemes } = changes as Partial<NewEndpoint>;
  const isFixed = 'it is fixed at creation, and a change needs another endpoint';
  if (secret !== undefined && secret !== null) refuseField('secret', 'only rotateSecret(id, { secret }) changes it');
  if (format !== undefined && (format ?? undefined) !== stored.format) refuseField('format', isFixed);
  if (schemes !== undefined && !isDeepStrictEqual(schemes, stored.schemes)) refuseField('schemes', isFixed);
  refuseOtherStatus(changes, stored.status);
}

function refuseField(field: string, reason: string): never {
  throw new WebhookInputError(`field ${field}`, `left out, because ${reason}`, field);
}
