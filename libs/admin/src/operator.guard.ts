import { type CanActivate, type ExecutionContext, ForbiddenException, Inject, Injectable } from '@nestjs/common';
import { Operators } from './operators';

/** Admits the requests that the option `isOperator` accepts. It runs after all guards of the application. */
@Injectable()
export class OperatorGuard implements CanActivate {
  constructor(@Inject(Operators) private readonly operators: Operators) {}

  async canActivate(context: ExecutionContext): Promise<boolean> {
    if (await this.operators.isOperator(context.switchToHttp().getRequest())) return true;
    throw new ForbiddenException('Only operators may use this route, and admin.isOperator did not return true.');
  }
}
