import { randomUUID } from 'node:crypto';
import { Inject, Injectable } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { DeliveriesLogger } from '../../../options/src';
import { ChannelList } from '../../../operations/src';
import {
  addCookie,
  formToken,
  requestHeader,
  type IncomingRequest,
  requestPath,
  requestQuery,
  readForm,
  relativeRoot,
  SiteRoutes,
  crossSiteProblem,
  pageDepth,
} from '../../../pages/src';
import { codeOf, Queue } from '../../../queue/src';
import { environmentToken } from '../admin-options';
import { Operators } from '../operators';
import type { DashboardResponse } from './answer';
import { type Problem, problemPage } from './pages/other-pages';
import { problemAfterForm, csrfProblem, errorToProblem, unexpectedProblem } from './problems';
import { SentForms } from './sent-forms';
import { hasSignedIn } from './sign-in';
import { Clock } from './view/clock';
import { findAsset, renderDocument } from './view/frame';
import { isReturnAddress } from './view/links';
import { expiredNoticeCookie, noticeCookie, readNotice } from './view/notice-cookie';
import type { View } from './view/view';

/**
 * Sends the dashboard's responses through Nest's HTTP adapter, which works with Express and Fastify and bypasses
 * interceptors.
 */
@Injectable()
export class DashboardResponder {
  private readonly logger = new DeliveriesLogger();
  /** The recently submitted forms, so that a double click acts only once. */
  private readonly sentForms = new SentForms();

  constructor(
    private readonly host: HttpAdapterHost,
    private readonly operators: Operators,
    private readonly channels: ChannelList,
    private readonly routes: SiteRoutes,
    private readonly queue: Queue,
    @Inject(environmentToken) private readonly environment: string | undefined,
  ) {}

  /** Renders a page and sends it, or sends the redirect that `work` returns. Errors become error pages. */
  async sendPage(
    request: IncomingRequest,
    response: unknown,
    work: (view: View, query: URLSearchParams) => DashboardResponse | Promise<DashboardResponse>,
  ): Promise<void> {
    const { token, cookie } = formToken(request);
    const isRefresh = requestHeader(request, 'x-refresh') !== undefined;
    const notice = isRefresh ? undefined : readNotice(request);
    const depth = pageDepth(request);
    const root = relativeRoot(request, depth);
    const view: View = {
      root,
      here: currentPagePath(request, depth),
      token,
      once: randomUUID(),
      clock: Clock.fromRequest(request),
      canAct: false,
      canSeePayload: false,
      canSignOut: hasSignedIn(request),
      environment: this.environment,
      isCommand: this.queue.options.passive,
      hasOnlyHandlers: await this.channels.hasOnlyHandlers(),
      isRefresh,
      notice,
    };
    const answer = await this.runOrShowError(request, view, async () => {
      const [canAct, canSeePayload] = await Promise.all([
        this.operators.canAct(request),
        this.operators.canSeePayload(request),
      ]);
      return work(Object.assign(view, { canAct, canSeePayload }), requestQuery(request));
    });
    if ('goTo' in answer) {
      if (answer.notice) this.addCookie(response, noticeCookie(answer.notice));
      this.redirect(response, root + answer.goTo);
      return;
    }
    if (cookie !== undefined) this.addCookie(response, cookie);
    if (notice) this.addCookie(response, expiredNoticeCookie);
    const html = renderDocument({ search: requestQuery(request).get('q') ?? undefined, ...answer.page }, view);
    this.send(response, answer.status ?? 200, html, { 'Content-Type': 'text/html; charset=utf-8' });
  }

  /**
   * Performs an action and redirects to the page of its form. Rejects forms that were not sent by a page of the
   * dashboard.
   *
   * @param work returns the notice to show, or a redirect to another page
   */
  async handleForm(
    request: IncomingRequest,
    response: unknown,
    work: (form: URLSearchParams, actor: string, view: View, query: URLSearchParams) => Promise<DashboardResponse>,
  ): Promise<void> {
    await this.sendPage(request, response, async (view, query) => {
      const form = await readForm(request);
      const why = crossSiteProblem(request, form);
      if (why !== undefined) return errorResponse(view, csrfProblem(why));
      const actor = await this.operators.requireActor(request);
      const back = form.get('back') ?? '';
      const key = form.has('once') ? JSON.stringify([actor, requestPath(request), form.toString()]) : undefined;
      for (const name of ['token', 'once', 'back']) form.delete(name);
      return this.sentForms.runOnce(key, () =>
        work(form, actor, { ...view, here: isReturnAddress(back) ? back : 'now' }, query),
      );
    });
  }

  /** Redirects from the root of the dashboard, which is usually requested without a trailing slash. */
  redirectToOverview(request: IncomingRequest, response: unknown): void {
    this.redirect(response, `${this.routes.folderFromStart(request)}now`);
  }

  /**
   * Sends a redirect with the status 303.
   *
   * @param where relative to the URL of the request
   */
  redirect(response: unknown, where: string): void {
    this.send(response, 303, '', { Location: where });
  }

  /** Sends the style sheet, script or icon with this file name. */
  sendAsset(response: unknown, name: string): void {
    const asset = findAsset(name);
    if (!asset) {
      this.send(response, 404, 'There is no such file.', { 'Content-Type': 'text/plain; charset=utf-8' });
      return;
    }
    // Immutable, because the name changes with the content. Private, because it is behind the guards.
    const headers = { 'Cache-Control': 'private, max-age=31536000, immutable', 'Content-Type': asset.type };
    this.send(response, 200, asset.content.toString(), headers);
  }

  /** Runs `work`, and turns any error into an error page. */
  private async runOrShowError(
    request: IncomingRequest,
    view: View,
    work: () => Promise<DashboardResponse>,
  ): Promise<DashboardResponse> {
    try {
      return await work();
    } catch (error) {
      const found = errorToProblem(error, view.isCommand);
      if (!found) this.logger.error(`A page of the dashboard failed: ${codeOf(error)}.`, (error as Error).stack);
      return errorResponse(
        view,
        request.method === 'GET' ? (found ?? unexpectedProblem) : problemAfterForm(found ?? unexpectedProblem),
      );
    }
  }

  private addCookie(response: unknown, cookie: string): void {
    addCookie(this.host, response, cookie);
  }

  private send(response: unknown, status: number, body: string, headers: Readonly<Record<string, string>>): void {
    const { httpAdapter } = this.host;
    for (const [name, value] of Object.entries(headers)) httpAdapter.setHeader(response, name, value);
    httpAdapter.reply(response, body, status);
  }
}

const errorResponse = (view: View, found: Problem): DashboardResponse => ({
  page: problemPage(view, found),
  status: found.status,
});

/** The path and query of the requested page, relative to the root of the dashboard. */
function currentPagePath(request: IncomingRequest, depth: number): string {
  const path = requestPath(request).replace(/\/$/, '').split('/').slice(-depth).join('/');
  const query = requestQuery(request).toString();
  return query === '' ? path : `${path}?${query}`;
}
