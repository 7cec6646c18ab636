import { ForbiddenException, type CanActivate, type ExecutionContext } from '@nestjs/common';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { isFromThisMachine } from '../operators/this-machine';

const sourcePolicy =
  "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; frame-src 'self'";

/** The shop has no users, so only this machine may use it. */
export class ThisMachineGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const http = context.switchToHttp();
    const response = http.getResponse<ServerResponse>();
    response.setHeader(
      'Content-Security-Policy',
      `${sourcePolicy}; form-action 'self'; frame-ancestors 'self'; base-uri 'none'`,
    );
    response.setHeader('Cache-Control', 'no-store');
    if (isFromThisMachine(http.getRequest<IncomingMessage & { method: string }>())) return true;
    throw new ForbiddenException('The shop can only be opened on the machine that runs it, at http://localhost.');
  }
}
