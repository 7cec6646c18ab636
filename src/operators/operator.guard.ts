import { UnauthorizedException, type CanActivate, type ExecutionContext } from '@nestjs/common';
import type { AdminOptions } from 'nest-deliveries';
import { createHash, timingSafeEqual } from 'node:crypto';
import type { IncomingMessage } from 'node:http';
import { isFromThisMachine } from './this-machine';

interface Request extends IncomingMessage {
  readonly method: string;
  readonly res: { setHeader(name: string, value: string): unknown };
  user?: { readonly name: string };
}

/**
 * Accepts requests with the operators' token. Browsers ask for a user name, which is used in the audit trail, and for
 * the token as password. Programs send `authorization: Bearer <token>`. This is only for trying things out; real
 * applications should use their own users and a guard that checks roles.
 */
export class OperatorGuard implements CanActivate {
  /** @param trustsThisMachine whether requests from this machine need no token */
  constructor(
    private readonly token: string,
    private readonly trustsThisMachine = false,
  ) {}

  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<Request>();
    const { authorization } = request.headers;
    if (this.trustsThisMachine && authorization === undefined && isFromThisMachine(request)) {
      request.user = { name: 'you' };
      return true;
    }
    const { name, secret } = parseCredentials(authorization);
    if (!isSameSecret(secret, this.token)) {
      request.res.setHeader('WWW-Authenticate', 'Basic realm="operators", charset="UTF-8"');
      throw new UnauthorizedException('The password is the operator token, which the application prints at startup.');
    }
    request.user = { name };
    return true;
  }
}

/** Options for the operators' routes. Anyone whom the guard accepts is an operator, and can see all payloads. */
export const operatorRoutes = (guard: OperatorGuard): AdminOptions => ({
  guards: [guard],
  isOperator: () => true,
  canSeePayload: () => true,
});

/** Parses an `authorization` header with a bearer token or basic credentials. Other schemes yield an empty secret. */
function parseCredentials(header = ''): { name: string; secret: string } {
  const [scheme, value = ''] = header.split(' ', 2);
  if (scheme?.toLowerCase() === 'bearer') return { name: 'an API client', secret: value };
  if (scheme?.toLowerCase() !== 'basic') return { name: '', secret: '' };
  const [name = '', ...secret] = Buffer.from(value, 'base64').toString('utf8').split(':');
  return { name: name.slice(0, 200) || 'an operator', secret: secret.join(':') };
}

/** Compares in constant time. */
const isSameSecret = (one: string, other: string): boolean => timingSafeEqual(sha256(one), sha256(other));

const sha256 = (text: string): Buffer => createHash('sha256').update(text).digest();
