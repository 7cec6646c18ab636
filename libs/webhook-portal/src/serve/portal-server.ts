// The portal reads forms itself if the application has no parser for them. With Fastify, it adds one that only accepts
// requests to its own pages.
import { HttpException, Inject, Injectable, StreamableFile } from '@nestjs/common';
import { DeliveriesLogger } from '../../../options/src';
import {
  hostHeaderAdvice,
  requestHeader,
  type IncomingRequest,
  requestQuery,
  readForm,
  relativeRoot,
  Reply,
} from '../../../pages/src';
import { dayMs } from '../../../utils/src';
import { WebhookError, Webhooks, WebhookStateError } from '../../../webhooks/src';
import { createFormatters } from '../link/locale';
import { PortalAssets } from '../look/assets';
import { layout } from '../pages/layout';
import { type Page, problemPage, type View } from '../pages/view';
import { chooseLanguage } from '../texts/language';
import { type Language, createPhrases } from '../texts/phrases';
import { optionsRoot, type ResolvedPortalOptions } from '../webhook-portal.options';
import { assetHeaders, downloadHeaders, pageHeaders } from './headers';
import type { Action, Answer } from './visit';

/** The injection token of the portal's resolved options. */
export const portalOptionsToken = Symbol('nest-deliveries webhook portal options');

/** The visitor who sent a request, as a link or the application's session identifies them. */
export interface Visitor {
  readonly tenant: string;
  readonly actor?: string | undefined;
  readonly canManage: boolean;
  readonly locale?: string | undefined;
  readonly timeZone?: string | undefined;
  /** When the visitor's link ends. */
  readonly endsAt?: Date;
  readonly formToken?: string;
}

/** The position of a page in the URL, from which its relative links are built. */
export interface PageAddress {
  /** Number of path segments of the page. */
  readonly depth: number;
  /** The folder of the style sheet, relative to the first page. */
  readonly assets: string;
}

/** Runs the portal's actions, and turns their pages, redirects and files into responses. */
@Injectable()
export class PortalServer {
  private readonly logger = new DeliveriesLogger('Webhooks');
  private readonly assets: PortalAssets;
  private hasWarnedOfOtherHost = false;

  constructor(
    private readonly webhooks: Webhooks<any>,
    @Inject(portalOptionsToken) private readonly options: ResolvedPortalOptions,
  ) {
    this.assets = new PortalAssets(options.name, options.theme, options.logo, optionsRoot);
  }

  /** Logs once why a form may have been refused. The page doesn't say so, because customers can't repair a proxy. */
  warnOfOtherHost(): void {
    if (this.hasWarnedOfOtherHost) return;
    this.hasWarnedOfOtherHost = true;
    this.logger.warn(
      `The portal has refused a form, because its Origin differs from its Host header. ${hostHeaderAdvice}`,
    );
  }

  /**
   * Runs an action for a visitor, and returns its page, redirect or file.
   *
   * @param at the position of the page, and the origins that may embed it
   */
  async serve(
    request: IncomingRequest,
    visitor: Visitor,
    at: PageAddress & { readonly ancestors: readonly string[] },
    action: Action,
  ): Promise<Reply> {
    const view = this.createView(request, visitor, at.depth);
    const answer = await this.runAction(request, visitor, view, action);
    if ('goTo' in answer) return Reply.redirect(view.root + answer.goTo);
    if ('file' in answer) return new Reply(200, downloadHeaders, answer.file);
    return this.renderPage(request, answer, view, visitor, at);
  }

  /** Answers with the page for visitors whose link has expired (410), or was cut short (404). */
  deadLinkPage(request: IncomingRequest, at: PageAddress, title: 'timedOut' | 'linkIncomplete'): Reply {
    const visitor = { tenant: '', canManage: false, timeZone: 'UTC' };
    const view = this.createView(request, visitor, at.depth);
    const { t, name } = view;
    const page = {
      ...problemPage(view, title, t('openAgain', { name }), title === 'timedOut' ? 410 : 404),
      isOutside: true,
    };
    return this.renderPage(request, page, view, visitor, { ...at, ancestors: this.options.frameAncestors ?? [] });
  }

  /** Answers with the style sheet, script or logo that has this file name. */
  asset(name: string): Reply {
    const asset = this.assets.byName(name);
    if (!asset) return new Reply(404, {}, '');
    const { content, type } = asset;
    // Express would send a buffer as JSON.
    const body = typeof content === 'string' ? content : new StreamableFile(content, { type });
    return new Reply(200, assetHeaders(type), body);
  }

  /** Builds the context in which a visitor's page is rendered. */
  private createView(request: IncomingRequest, visitor: Visitor, depth: number): View & { language: Language } {
    const { name, texts, canAddEndpoints } = this.options;
    const { formats, disableAfterMs } = this.webhooks.parts;
    const language = chooseLanguage(visitor.locale, requestHeader(request, 'accept-language'), texts);
    return {
      name,
      language,
      t: createPhrases(language),
      times: createFormatters(language.locale, visitor.timeZone ?? 'UTC'),
      root: relativeRoot(request, depth),
      canManage: visitor.canManage,
      canAdd: visitor.canManage && canAddEndpoints,
      hasOwnSignature: formats.has(formats.defaultName, 'headers'),
      disableAfterDays: Math.floor(disableAfterMs / dayMs),
      formToken: visitor.formToken,
    };
  }

  /** Checks the visitor's rights, reads the form, and runs the action. An error becomes an error page. */
  private async runAction(request: IncomingRequest, visitor: Visitor, view: View, action: Action): Promise<Answer> {
    const { t } = view;
    const isForm = request.method === 'POST';
    if (isForm && !visitor.canManage) return problemPage(view, 'refused', t('notAllowed'), 403);
    try {
      return await action({
        view,
        webhooks: this.webhooks.of(visitor.tenant, { limited: true, via: 'portal', actor: visitor.actor }),
        catalog: this.webhooks.catalog,
        findExampleHeaders: (type) => this.webhooks.parts.examples.exampleRequest(type),
        maxEndpoints: this.webhooks.maxPerTenant,
        query: requestQuery(request),
        form: isForm ? await readForm(request) : new URLSearchParams(),
      });
    } catch (error) {
      return this.errorPage(view, error);
    }
  }

  /** Builds the page for an error that an action has thrown, and logs the error if it is unexpected. */
  private errorPage(view: View, error: unknown): Page {
    const { t } = view;
    const status = error instanceof HttpException ? error.getStatus() : 500;
    if (status === 404) return problemPage(view, 'notFound', t('notFoundText'), status);
    if (status === 429) return problemPage(view, 'refused', t('tooMany'), status);
    if (error instanceof WebhookStateError) return problemPage(view, 'refused', error.message, status);
    // These messages are made for those who use the API, and contain nothing secret.
    if (error instanceof WebhookError && status !== 500) return problemPage(view, 'failed', error.message, status);
    if (status === 500) this.logger.error('A page of the webhook portal failed.', (error as Error).stack);
    return problemPage(view, 'failed', t('failedText'), status);
  }

  /** Renders a page in the portal's layout. */
  private renderPage(
    request: IncomingRequest,
    page: Page,
    view: View & { language: Language },
    visitor: Visitor,
    { assets, ancestors }: PageAddress & { readonly ancestors: readonly string[] },
  ): Reply {
    const document = layout(page, {
      view,
      language: view.language,
      assets: view.root + assets,
      names: this.assets.names,
      // The server may not know the browser's zone. Asking again would reload the page for ever.
      wantsZone: visitor.timeZone === undefined && request.method === 'GET' && !requestQuery(request).has('zone'),
      endsAt: visitor.endsAt,
      isEmbedded: requestHeader(request, 'sec-fetch-dest') === 'iframe',
    });
    return new Reply(page.status ?? 200, pageHeaders(ancestors), document);
  }
}
