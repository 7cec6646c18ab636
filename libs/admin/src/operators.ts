import { ForbiddenException } from '@nestjs/common';
import type { DeliveryConditions } from '../../operations/src';
import { requestUserName } from '../../pages/src';
import type { ResolvedAdminOptions } from './admin-options';

/**
 * Rejects a filter by customer if the user may not see recipients, because the result would reveal them.
 *
 * @throws ForbiddenException
 */
export function requireRightToFilter(conditions: DeliveryConditions, canSeePayload: boolean): void {
  if (conditions.customer === undefined || canSeePayload) return;
  throw new ForbiddenException('Nothing was done: you may not see recipients, so you can’t search for customers.');
}

/** Determines the name and the rights of a request's user, with the callbacks in the admin options. */
export class Operators {
  constructor(
    private readonly options: Pick<ResolvedAdminOptions, 'isOperator' | 'actor' | 'canSeePayload' | 'canAct'>,
  ) {}

  /** Whether the request's user may use the admin routes. */
  isOperator(request: unknown): Promise<boolean> {
    return isGranted(this.options.isOperator(request));
  }

  /**
   * Returns the user's name, which the audit trail records with a change.
   *
   * @throws ForbiddenException if the user may not change anything, or is unknown
   */
  async requireActor(request: unknown): Promise<string> {
    if (!(await this.canAct(request))) throw new ForbiddenException('Nothing was done: you may only look.');
    const { actor } = this.options;
    const found: unknown = actor ? await actor(request) : requestUserName(request);
    if (typeof found === 'string' && found !== '') return found;
    throw new ForbiddenException(
      'Nothing was done: the user of the request is unknown. Set request.user in a guard, or set the DeliveriesModule ' +
        'option admin.actor.',
    );
  }

  /** Whether the request's user may change anything, such as retry or cancel deliveries. */
  canAct(request: unknown): Promise<boolean> {
    return isGranted(this.options.canAct(request));
  }

  canSeePayload(request: unknown): Promise<boolean> {
    return isGranted(this.options.canSeePayload(request));
  }
}

/** Only `true` grants a right, and no other truthy value that a JavaScript application may return. */
const isGranted = async (answer: unknown): Promise<boolean> => (await answer) === true;
