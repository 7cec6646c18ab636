import type { ServerResponse } from 'node:http';
import type { HttpAdapterHost } from '@nestjs/core';

/**
 * Adds a cookie to a response, and keeps those that the application has set. The fallbacks are for early versions of
 * NestJS 10, which lack `appendHeader`.
 */
export function addCookie({ httpAdapter }: HttpAdapterHost, response: unknown, cookie: string): void {
  if (typeof httpAdapter.appendHeader === 'function') httpAdapter.appendHeader(response, 'Set-Cookie', cookie);
  // Fastify always appends to this header.
  else if (httpAdapter.getType() === 'fastify') httpAdapter.setHeader(response, 'Set-Cookie', cookie);
  else (response as ServerResponse).appendHeader('Set-Cookie', cookie);
}
