// The application's interceptors never get our answers, because a cache would give them to other callers, and an
// envelope could drop a secret. They get a placeholder, which Nest's cache stores only inside an envelope. If a cache
// returns it, our interceptor calls the route itself, so every route takes only the request. A page returns a `Reply`
// instead of writing to the response.
import { inspect } from 'node:util';
import {
  type CallHandler,
  ConflictException,
  type ExecutionContext,
  Inject,
  Injectable,
  type NestInterceptor,
  SetMetadata,
  StreamableFile,
  UseInterceptors,
} from '@nestjs/common';
import { ApplicationConfig, ContextIdFactory, HttpAdapterHost, ModuleRef } from '@nestjs/core';
import type { Observable } from 'rxjs';
import { catchError, map, mergeMap, takeLast } from 'rxjs/operators';
import { addCookie } from './add-cookie';
import { Reply } from './reply';
import { requestHeader, type RouteRequest } from './request';

/** What differs between the routes of our controllers. */
export interface RouteSettings {
  /** Converts an error of the route, before the application's interceptors and filters get it. */
  readonly convertError?: (error: unknown) => unknown;
  /** Whether the route does no harm if a request with the same `Idempotency-Key` calls it again. */
  readonly isRepeatable?: boolean;
}

/** A request that is on its way through the application's interceptors. */
interface RouteCall {
  readonly settings: RouteSettings;
  /** The status that Nest has set for the route, before an interceptor could change it. */
  readonly status: number;
  /** The route's answer, once it has run. */
  reply?: Reply;
}

const settingsKey = 'nest-deliveries:route';

/** The text of the placeholder. Caches outlive processes and releases, so it must never change. */
const placeholderText = 'nest-deliveries sends this response itself';

/**
 * Creates what interceptors get instead of an answer. Its fields are those that envelopes usually keep. It inherits
 * from an empty file, which Nest's cache doesn't store, so that no cache hit skips an interceptor that would refuse.
 */
function createPlaceholder(): object {
  const emptyFile = Object.create(new StreamableFile(Buffer.alloc(0))) as object;
  return Object.assign(emptyFile, { data: placeholderText, result: placeholderText });
}

const containsPlaceholder = (value: unknown): boolean =>
  inspect(value, { depth: null, maxArrayLength: null, maxStringLength: null }).includes(placeholderText);

/**
 * Keeps a route's answer from the application's interceptors, which could cache it for other callers or reshape it.
 *
 * It runs twice for each request. The inner run, next to the route, keeps the answer and passes on a placeholder. The
 * outer run, around all other interceptors, sends the answer. Those can still refuse the request and add headers.
 */
@Injectable()
class RouteInterceptor implements NestInterceptor {
  private readonly calls = new WeakMap<RouteRequest, RouteCall>();

  constructor(
    @Inject(ApplicationConfig) config: ApplicationConfig,
    @Inject(ModuleRef) private readonly module: ModuleRef,
    @Inject(HttpAdapterHost) private readonly host: HttpAdapterHost,
  ) {
    // Nest adds the application's global interceptors after all constructors, so this one is outermost. A class, unlike
    // an instance, applies only in the modules that use it, and each of them has this constructor run.
    const type = RouteInterceptor as unknown as NestInterceptor;
    if (!config.getGlobalInterceptors().includes(type)) config.addGlobalInterceptor(type);
  }

  intercept(context: ExecutionContext, next: CallHandler): Observable<unknown> {
    const settings = Reflect.getMetadata(settingsKey, context.getHandler()) as RouteSettings | undefined;
    if (!settings) return next.handle();
    const http = context.switchToHttp();
    const request = http.getRequest<RouteRequest>();
    const outerCall = this.calls.get(request);
    if (outerCall) return keepAnswer(outerCall, next);

    const call: RouteCall = { settings, status: statusOf(context) };
    this.calls.set(request, call);
    return next.handle().pipe(
      takeLast(1),
      mergeMap(async (result: unknown) => {
        const reply = await this.findReply(context, call, result);
        return reply ? this.applyReply(http.getResponse(), reply) : result;
      }),
    );
  }

  /** Returns the route's answer, or undefined if the interceptors' `result` is a refusal, which stands. */
  private async findReply(context: ExecutionContext, call: RouteCall, result: unknown): Promise<Reply | undefined> {
    if (statusOf(context) >= 300) return undefined;
    if (call.reply) return call.reply;
    const request = context.switchToHttp().getRequest<RouteRequest>();
    return isFromCache(result, request) ? this.callRoute(context, call) : undefined;
  }

  /** Calls the route after a cache has answered in its place. */
  private async callRoute(context: ExecutionContext, call: RouteCall): Promise<Reply> {
    const request = context.switchToHttp().getRequest<RouteRequest>();
    if (!call.settings.isRepeatable) refuseRepeatedChange(request);
    const controller: object = await this.module.resolve(context.getClass(), ContextIdFactory.getByRequest(request));
    try {
      return toReply(await context.getHandler().call(controller, request), call);
    } catch (error) {
      throw convertError(error, call);
    }
  }

  /** Sets the status, headers and cookies of a reply, and returns its body for Nest to send. */
  private applyReply(response: unknown, { status, headers, cookies, body }: Reply): unknown {
    const { httpAdapter } = this.host;
    httpAdapter.status(response, status);
    for (const [name, value] of Object.entries({ 'Cache-Control': 'no-store', ...headers })) {
      httpAdapter.setHeader(response, name, value);
    }
    for (const cookie of cookies) addCookie(this.host, response, cookie);
    return body;
  }
}

/** Runs the route, keeps its answer in `call`, and passes on a placeholder. */
function keepAnswer(call: RouteCall, next: CallHandler): Observable<object> {
  return next.handle().pipe(
    map((answer: unknown) => {
      call.reply = toReply(answer, call);
      return createPlaceholder();
    }),
    catchError((error: unknown) => {
      throw convertError(error, call);
    }),
  );
}

const statusOf = (context: ExecutionContext): number =>
  context.switchToHttp().getResponse<{ statusCode: number }>().statusCode;

const toReply = (answer: unknown, { status }: RouteCall): Reply =>
  answer instanceof Reply ? answer : new Reply(status, {}, answer);

const convertError = (error: unknown, { settings }: RouteCall): unknown => settings.convertError?.(error) ?? error;

/** Whether a result is a stored placeholder. A refusal may quote the request, so a caller could put the text into it. */
const isFromCache = (result: unknown, { params, query, headers, cookies, body }: RouteRequest): boolean =>
  containsPlaceholder(result) && !containsPlaceholder([params, query, headers, cookies, body]);

/** @throws ConflictException if an interceptor has recognized the key of a change, which must not be made twice */
function refuseRepeatedChange(request: RouteRequest): void {
  const isRead = request.method === 'GET' || request.method === 'HEAD';
  if (isRead || requestHeader(request, 'idempotency-key') === undefined) return;
  throw new ConflictException({
    statusCode: 409,
    code: 'ALREADY_ANSWERED',
    error: 'Conflict',
    message: 'Nothing was done again: an earlier request with this Idempotency-Key has succeeded.',
  });
}

/** The key under which Nest's metadata lists `@Req()` as the first parameter of a route. */
const requestParameterKey = '0:0';

/**
 * Makes a route answer each request itself, whatever interceptors the application has. Apply it after all other
 * interceptors of the route.
 *
 * @throws TypeError if the route has a parameter other than `@Req()`, because a call after a cache hit couldn't fill it
 */
export function OwnAnswer(settings: RouteSettings = {}): MethodDecorator {
  return (target, name, descriptor) => {
    const parameters = (Reflect.getMetadata('__routeArguments__', target.constructor, name) ?? {}) as object;
    if (Object.keys(parameters).some((key) => key !== requestParameterKey)) {
      throw new TypeError(
        `${target.constructor.name}.${String(name)} can have only the parameter @Req(). Read the other values from the request.`,
      );
    }
    SetMetadata(settingsKey, settings)(target, name, descriptor);
    UseInterceptors(RouteInterceptor)(target, name, descriptor);
  };
}
