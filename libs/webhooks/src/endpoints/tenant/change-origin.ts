import { integerAsText } from '../../../../options/src';
import { WebhookInputError } from '../../core/errors';
import type { ChangeOrigin } from '../endpoint/endpoint-events';

/** Matches the name of an actor. PostgreSQL can store neither U+0000 nor half of a surrogate pair. */
const actorPattern = /^[^\p{Cc}\p{Surrogate}]{1,255}$/u;

/**
 * Validates who makes a tenant's changes. The name of a request's user is left out if it is invalid, because the
 * application has not chosen it for this purpose.
 *
 * @throws WebhookInputError
 */
export function readOrigin(via: ChangeOrigin['via'], given: unknown): ChangeOrigin {
  const actor = integerAsText(given);
  if (typeof actor === 'string' && actorPattern.test(actor)) return { via, actor };
  if (via !== 'code' || given === undefined || given === null) return { via, actor: null };
  throw WebhookInputError.ofApplication('actor', '1 to 255 characters without control characters, or an integer');
}
