import { UnauthorizedException, type CanActivate, type ExecutionContext } from '@nestjs/common';

/** Asks for the password in OPERATORS_PASSWORD. In production, use the guard of your application. */
export class OperatorsGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const http = context.switchToHttp();
    const request = http.getRequest<{ headers: { authorization?: string }; user?: object }>();
    const encoded = (request.headers.authorization ?? '').replace(/^Basic /, '');
    const [name, ...passwordParts] = Buffer.from(encoded, 'base64').toString().split(':');
    const password = passwordParts.join(':');
    if (password && password === process.env.OPERATORS_PASSWORD) {
      request.user = { name, role: 'admin' };
      return true;
    }
    http.getResponse<{ header(name: string, value: string): void }>().header('WWW-Authenticate', 'Basic');
    throw new UnauthorizedException('The password is the one in OPERATORS_PASSWORD.');
  }
}
