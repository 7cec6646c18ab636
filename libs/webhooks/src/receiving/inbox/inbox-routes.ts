import { HttpException, Injectable, RequestMethod } from '@nestjs/common';
import { type AbstractHttpAdapter, ApplicationConfig, DiscoveryService, HttpAdapterHost } from '@nestjs/core';
import { DeliveriesLogger } from '../../../../options/src';
import { servedPath } from '../../../../pages/src';
import { WebhookConfigurationError } from '../../core/errors';
import { markRoute } from '../verify/early-bodies';
import { ExpressRouter, stackOf } from '../verify/express-router';
import { readFastifyBodies } from '../verify/fastify-bodies';
import { MiddlewareBodies } from '../verify/middleware-bodies';
import { PlatformNodeRouter } from '../verify/platform-node-router';
import { sourcesByMethod } from '../verify/verify-webhook';
import { type PlatformRequest, WebhookReceivers } from '../verify/webhook-receivers';
import type { WebhookVerifier } from '../verify/webhook-verifier';
import { WebhookInbox } from './webhook-inbox';

/** A sender with the option `path`, for which the module serves a route. */
type RoutedSender = WebhookVerifier & { readonly path: string };

const hasPath = (sender: WebhookVerifier): sender is RoutedSender => Boolean(sender.path);

/**
 * Serves a route for each sender that has a `path`, and makes sure that the bodies of all webhooks are read before the
 * application's parsers run. The routes belong to no controller, because a factory supplies their paths too late for
 * one, and a global guard or filter would change their responses.
 */
@Injectable()
export class InboxRoutes {
  /** The HTTP adapter. Undefined in a process without HTTP, or without a route for webhooks. */
  private adapter: AbstractHttpAdapter | undefined;
  /** The router, if the adapter is that of `@nestjs/platform-node`. */
  private nodeRouter: PlatformNodeRouter | undefined;
  /** What the application has added to Express directly, as opposed to the middleware and routes of its modules. */
  private expressLayers: ReadonlySet<unknown> = new Set();

  constructor(
    private readonly host: HttpAdapterHost,
    private readonly config: ApplicationConfig,
    private readonly discovery: DiscoveryService,
    private readonly receivers: WebhookReceivers,
    private readonly inbox: WebhookInbox,
  ) {}

  /**
   * Adds the senders' routes. Call it before Nest adds the routes of controllers, so that no wildcard shadows them.
   *
   * @throws WebhookConfigurationError if two senders have the same path
   */
  beforeControllers(): void {
    const adapter = this.host.httpAdapter;
    const senders = this.receivers.all().filter(hasPath);
    const hasControllers = this.markControllers();
    if (!adapter || (senders.length === 0 && !hasControllers)) return;
    this.adapter = adapter;
    const type = adapter.getType();
    if (type === 'fastify') readFastifyBodies(adapter.getInstance());
    else if (type === 'node') this.nodeRouter = new PlatformNodeRouter(adapter);
    else if (type === 'express') this.expressLayers = new Set(stackOf(adapter.getInstance()));
    else warnOfUnknownAdapter(type);
    requireDistinctPaths(senders);
    // Express takes the first route that matches, so `hooks/stripe` must come before `hooks/:tenant`.
    for (const sender of senders.toSorted((a, b) => (normalizedPath(a) < normalizedPath(b) ? -1 : 1))) {
      this.addRoute(adapter, sender);
    }
  }

  /**
   * Checks that each sender with a path has a handler, and installs early body reading in front of the middleware. Call
   * it after Nest has added the routes of controllers.
   *
   * @throws WebhookConfigurationError
   */
  afterControllers(): void {
    const { adapter, receivers } = this;
    if (!adapter) return;
    const unhandled = receivers.all().find(({ path, source }) => path && !receivers.inInbox.has(source));
    if (unhandled) {
      throw new WebhookConfigurationError(
        `WebhooksModule: the sender "${unhandled.source}" has a path, but this process has no handler for it. Add a provider with ` +
          `@DeliveryHandler(received('${unhandled.source}')), also to processes that only store.`,
      );
    }
    const router =
      adapter.getType() === 'express' ? new ExpressRouter(adapter.getInstance(), this.expressLayers) : this.nodeRouter;
    if (router) new MiddlewareBodies(router, (source, refusal) => receivers.refuse(source, refusal)).install();
  }

  /**
   * Marks the controller methods with `@VerifyWebhook` for early body reading, and returns whether there are any. A
   * method that serves several senders gets the highest limit, and its guard applies the exact one.
   */
  private markControllers(): boolean {
    const senders = this.receivers.all().toSorted((a, b) => b.limit - a.limit);
    let hasAny = false;
    for (const [method, sources] of sourcesByMethod(this.discovery)) {
      const sender = senders.find(({ source }) => sources.includes(source));
      if (!sender || sources.includes(undefined)) continue;
      markRoute(method, { source: sender.source, limit: sender.limit, isOwn: false });
      hasAny = true;
    }
    return hasAny;
  }

  private addRoute(adapter: AbstractHttpAdapter, { source, limit, path, methods }: RoutedSender): void {
    const handler = async (request: PlatformRequest, response: unknown): Promise<unknown> => {
      const { status, type, body } = await this.handleRequest(source, request);
      adapter.setHeader(response, 'Content-Type', type);
      adapter.setHeader(response, 'X-Content-Type-Options', 'nosniff');
      return adapter.reply(response, body, status);
    };
    markRoute(handler, { source, limit, isOwn: true });
    const fullPath = servedPath(this.config, path, RequestMethod.POST);
    for (const method of methods) adapter[method](fullPath, handler);
    new DeliveriesLogger('Webhooks').log(`Receiving webhooks from "${source}" at ${fullPath}`);
  }

  /**
   * Verifies and stores a request, and returns the response for its sender. It never rejects, and `SenderLog` has
   * already recorded the cause of a failure.
   */
  private async handleRequest(
    source: string,
    request: PlatformRequest,
  ): Promise<{ status: number; type: string; body: string }> {
    const json = (status: number, value: unknown) => ({
      status,
      type: 'application/json',
      body: JSON.stringify(value),
    });
    try {
      const { message, reply } = await this.receivers.verify(source, request);
      const stored = await this.inbox.store(message);
      return typeof reply?.type === 'string' ? { status: 200, type: reply.type, body: reply.body } : json(200, stored);
    } catch (error) {
      if (error instanceof HttpException) return json(error.getStatus(), error.getResponse());
      return json(500, { statusCode: 500, message: 'Internal server error' });
    }
  }
}

/** Logs what an application must do itself if its HTTP adapter doesn't let the module read bodies early. */
function warnOfUnknownAdapter(type: string): void {
  new DeliveriesLogger('Webhooks').warn(
    `The HTTP adapter "${type}" is not supported, so its body parsers get received webhooks first. ` +
      "Create the application with rawBody: true, and raise the parsers' limits to those of the senders.",
  );
}

/**
 * Normalizes a sender's path, so that paths that match the same requests are equal. A parameter sorts after any plain
 * segment.
 */
const normalizedPath = ({ path }: RoutedSender): string => path.toLowerCase().replaceAll(/:\w+/g, '\x7f');

/** Throws `WebhookConfigurationError` if the paths of two senders match the same requests. */
function requireDistinctPaths(senders: readonly RoutedSender[]): void {
  const byPattern = new Map<string, RoutedSender>();
  for (const sender of senders) {
    const first = byPattern.get(normalizedPath(sender));
    if (first) {
      throw new WebhookConfigurationError(
        `WebhooksModule: the senders "${first.source}" and "${sender.source}" have the same path. Give each its own.`,
      );
    }
    byPattern.set(normalizedPath(sender), sender);
  }
}
