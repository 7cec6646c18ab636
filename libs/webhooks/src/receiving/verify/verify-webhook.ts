import {
  applyDecorators,
  type CanActivate,
  createParamDecorator,
  type ExecutionContext,
  Injectable,
  SetMetadata,
  UseGuards,
} from '@nestjs/common';
import { type DiscoveryService, MetadataScanner, Reflector } from '@nestjs/core';
import { WebhookConfigurationError } from '../../core/errors';
import { type PlatformRequest, WebhookReceivers } from './webhook-receivers';
import type { ReceivedMessage } from './webhook-verifier';

/** The metadata key under which `@VerifyWebhook` stores the sender's name. */
const sourceKey = 'nest-deliveries:verify-webhook';

/** Verified messages, by request. */
const verifiedMessages = new WeakMap<object, ReceivedMessage>();

/**
 * Accepts requests that are signed by a known sender. Responds with 413 to a body over the limit, and with the same 401
 * to every invalid signature. It doesn't authorize the sender or detect duplicates; see `WebhookInbox`.
 */
@Injectable()
export class WebhookGuard implements CanActivate {
  constructor(
    private readonly reflector: Reflector,
    private readonly receivers: WebhookReceivers,
  ) {}

  /** Verifies the request's signature, and keeps its message for `@Received()`. */
  async canActivate(context: ExecutionContext): Promise<boolean> {
    const source = this.reflector.getAllAndOverride<string>(sourceKey, [context.getHandler(), context.getClass()]);
    const request = context.switchToHttp().getRequest<PlatformRequest>();
    const { message } = await this.receivers.verify(source, request);
    verifiedMessages.set(request, message);
    return true;
  }
}

/**
 * Verifies the requests of your own controller or route. To store them in the inbox, the sender's option `path` is
 * enough.
 *
 * @param source a name from the module's `receive` option
 */
export const VerifyWebhook = (source: string): ClassDecorator & MethodDecorator =>
  applyDecorators(SetMetadata(sourceKey, source), UseGuards(WebhookGuard));

/** Injects the verified message into a handler behind {@link VerifyWebhook}. */
export const Received = createParamDecorator((_: unknown, context: ExecutionContext): ReceivedMessage => {
  const message = verifiedMessages.get(context.switchToHttp().getRequest<object>());
  if (message) return message;
  throw new WebhookConfigurationError('@Received() needs @VerifyWebhook(…) on the same route. Add it.');
});

/**
 * The senders that each method of a controller receives from. Controllers can inherit the same method; undefined stands
 * for one without `@VerifyWebhook`.
 */
export function sourcesByMethod(discovery: DiscoveryService): Map<object, (string | undefined)[]> {
  const scanner = new MetadataScanner();
  const found = new Map<object, (string | undefined)[]>();
  for (const { metatype } of discovery.getControllers()) {
    const prototype = metatype?.prototype as Record<string, object> | undefined;
    if (!metatype || !prototype) continue;
    for (const method of scanner.getAllMethodNames(prototype).map((name) => prototype[name]!)) {
      found.set(method, [...(found.get(method) ?? []), declaredSource(method) ?? declaredSource(metatype)]);
    }
  }
  return found;
}

/** Returns the sender that `@VerifyWebhook` names on a controller or method. */
const declaredSource = (target: object): string | undefined =>
  Reflect.getMetadata(sourceKey, target) as string | undefined;

/** The names passed to `@VerifyWebhook` on all controllers and routes. */
export function routeSources(discovery: DiscoveryService): string[] {
  const controllerSources = discovery
    .getControllers()
    .map(({ metatype }) => (metatype ? declaredSource(metatype) : undefined));
  return [controllerSources, ...sourcesByMethod(discovery).values()].flat().filter((name) => name !== undefined);
}
