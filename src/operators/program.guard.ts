import { ForbiddenException, Injectable, type CanActivate, type ExecutionContext } from '@nestjs/common';
import { OperatorGuard } from './operator.guard';

/** Makes the operators' guard injectable. `guard` is undefined if no token is configured. */
export class OperatorAccess {
  constructor(readonly guard: OperatorGuard | undefined) {}
}

/**
 * A guard for the operators' own API. It only accepts the token as `authorization: Bearer`. Browsers send basic
 * credentials automatically, so accepting those would allow CSRF.
 */
@Injectable()
export class ProgramGuard implements CanActivate {
  constructor(private readonly access: OperatorAccess) {}

  canActivate(context: ExecutionContext): boolean {
    const { guard } = this.access;
    if (!guard) throw new ForbiddenException('OPERATOR_TOKEN is not set, so admin routes are disabled.');
    const { headers } = context.switchToHttp().getRequest<{ headers: { authorization?: string } }>();
    if (headers.authorization !== undefined && !/^bearer /i.test(headers.authorization)) {
      throw new ForbiddenException('Send the operator token as authorization: Bearer <token>.');
    }
    return guard.canActivate(context);
  }
}
