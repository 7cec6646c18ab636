import type { HttpAdapterHost } from '@nestjs/core';

/** The part of Fastify's request that the hook for empty DELETE requests reads. */
interface FastifyRequest {
  readonly method: string;
  readonly headers: Record<string, string | string[] | undefined>;
  readonly routeOptions: { readonly url?: string };
}

/** The part of the Fastify instance that adds a hook. Fastify is optional, so its types can't be imported. */
interface FastifyLike {
  addHook(name: 'onRequest', hook: (request: FastifyRequest, reply: unknown, done: () => void) => void): void;
}

/**
 * Lets a DELETE without a body reach the route, although its client sends `content-type: application/json` with every
 * request. Fastify would answer 400. Call it in `onModuleInit`.
 *
 * @param route the end of the route's path, such as `/api/webhooks/endpoints/:endpoint`
 */
export function acceptEmptyDelete({ httpAdapter }: HttpAdapterHost, route: string): void {
  if (httpAdapter?.getType() !== 'fastify') return;
  const fastify: FastifyLike = httpAdapter.getInstance();
  fastify.addHook('onRequest', (request, _reply, done) => {
    if (request.method === 'DELETE' && request.routeOptions.url?.endsWith(route)) {
      const { headers } = request;
      const isEmpty = headers['transfer-encoding'] === undefined && (headers['content-length'] ?? '0') === '0';
      if (isEmpty) delete headers['content-type'];
    }
    done();
  });
}
