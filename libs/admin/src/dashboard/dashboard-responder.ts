import { Inject, Injectable } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { DeliveriesLogger } from '../../../options/src';
import { ChannelList } from '../../../operations/src';
import {
  formToken,
  requestHeader,
  type IncomingRequest,
  requestPath,
  requestQuery,
  readForm,
  relativeRoot,
  Reply,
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

/** Turns the dashboard's pages, forms and files into responses. */
@Injectable()
export class DashboardResponder {
  private readonly logger = new DeliveriesLogger();
  /** The recently submitted forms, so that a double click acts only once. */
  private readonly sentForms = new SentForms();

  constructor(
    private readonly operators: Operators,
    private readonly channels: ChannelList,
    private readonly routes: SiteRoutes,
    private readonly queue: Queue,
    @Inject(environmentToken) private readonly environment: string | undefined,
  ) {}

  /** Renders a page, or the redirect that `work` returns. Errors become error pages. */
  async page(
    request: IncomingRequest,
    work: (view: View, query: URLSearchParams) => DashboardResponse | Promise<DashboardResponse>,
  ): Promise<Reply> {
    const { token, cookie } = formToken(request);
    const isRefresh = requestHeader(request, 'x-refresh') !== undefined;
    const notice = isRefresh ? undefined : readNotice(request);
    const depth = pageDepth(request);
    const root = relativeRoot(request, depth);
    const view: View = {
      root,
      here: currentPagePath(request, depth),
      token,
      once: uuidv7(),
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
      return Reply.redirect(root + answer.goTo).withCookies(answer.notice && noticeCookie(answer.notice));
    }
    const html = renderDocument({ search: requestQuery(request).get('q') ?? undefined, ...answer.page }, view);
    const reply = new Reply(answer.status ?? 200, { 'Content-Type': 'text/html; charset=utf-8' }, html);
    return reply.withCookies(cookie, notice && expiredNoticeCookie);
  }

  /**
   * Performs an action and redirects to the page of its form. Rejects forms that were not sent by a page of the
   * dashboard.
   *
   * @param work returns the notice to show, or a redirect to another page
   */
  handleForm(
    request: IncomingRequest,
    work: (form: URLSearchParams, actor: string, view: View, query: URLSearchParams) => Promise<DashboardResponse>,
  ): Promise<Reply> {
    return this.page(request, async (view, query) => {
      const form = await readForm(request);
      const why = crossSiteProblem(request, form);
      if (why !== undefined) return errorResponse(view, csrfProblem(why));
      const actor = await this.operators.requireActor(request);
      const back = form.get('back') ?? '';
      const key = form.has('once') ? JSON.stringify([actor, requestPath(request), form.toString()]) : undefined;
      const servedAtMs = timeOfUuid(form.get('once') ?? '');
      for (const name of ['token', 'once', 'back']) form.delete(name);
      return this.sentForms.runOnce(key, () =>
        work(form, actor, { ...view, servedAtMs, here: isReturnAddress(back) ? back : 'now' }, query),
      );
    });
  }

  /** Redirects from the root of the dashboard, which is usually requested without a trailing slash. */
  redirectToOverview(request: IncomingRequest): Reply {
    return Reply.redirect(`${this.routes.folderFromStart(request)}now`);
  }

  /** Answers with the style sheet, script or icon that has this file name. */
  asset(name: string): Reply {
    const asset = findAsset(name);
    if (!asset) return new Reply(404, { 'Content-Type': 'text/plain; charset=utf-8' }, 'There is no such file.');
    // Immutable, because the name changes with the content. Private, because it is behind the guards.
    const headers = { 'Cache-Control': 'private, max-age=31536000, immutable', 'Content-Type': asset.type };
    return new Reply(200, headers, asset.content.toString());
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
}

/** Returns the time in a UUID of version 7, or undefined for any other text. */
function timeOfUuid(text: string): number | undefined {
  const [, high, low] = /^([\da-f]{8})-([\da-f]{4})-7/.exec(text) ?? [];
  return high === undefined ? undefined : Number.parseInt(high + low, 16);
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
