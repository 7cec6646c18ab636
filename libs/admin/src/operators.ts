import { ForbiddenException } from '@nestjs/common';
import type { DeliveryConditions } from '../../operations/src';
import type { ResolvedAdminOptions } from './admin-options';

/**
 * Who may not see recipients can't select by them either: the result would tell who receives a delivery.
 *
 * @throws ForbiddenException
 */
export function requireOwnRights(conditions: DeliveryConditions, canSeePayload: boolean): void {
  if (conditions.customer === undefined || canSeePayload) return;
  throw new ForbiddenException('Nothing was done: you may not see recipients, so you can’t search for customers.');
}

/** Identifies the user of a request, as configured in the application's options. */
export class Operators {
  constructor(private readonly options: Pick<ResolvedAdminOptions, 'actor' | 'canSeePayload' | 'canAct'>) {}

  /** @throws ForbiddenException if the user may not change anything, or is unknown, because the audit trail needs a name */
  async actorOf(request: unknown): Promise<string> {
    if (!(await this.canAct(request))) throw new ForbiddenException('Nothing was done: you may only look.');
    const { actor } = this.options;
    const found: unknown = actor ? await actor(request) : nameOf((request as { user?: unknown }).user);
    if (typeof found === 'string' && found !== '') return found;
    throw new ForbiddenException(
      'Nothing was done: the user of the request is unknown. Set request.user in a guard, or set the DeliveriesModule ' +
        'option admin.actor.',
    );
  }

  async canAct(request: unknown): Promise<boolean> {
    const answer: unknown = await this.options.canAct(request);
    return answer === true;
  }

  async canSeePayload(request: unknown): Promise<boolean> {
    // Only `true` grants access, not other truthy values that a JavaScript application may return.
    const answer: unknown = await this.options.canSeePayload(request);
    return answer === true;
  }
}

/** The properties in which common authentication strategies store the user's name, the most descriptive first. */
function nameOf(user: unknown): string | undefined {
  if (typeof user === 'string') return user;
  const { email, username, name, id, sub } = Object(user) as Record<string, unknown>;
  const found = [email, username, name, id, sub].find((each) => typeof each === 'string' || typeof each === 'number');
  return found === undefined ? undefined : String(found);
}
