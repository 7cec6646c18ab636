import { Controller, Get, Inject, Req, UseFilters, UseGuards, VERSION_NEUTRAL, type Type } from '@nestjs/common';
import { ApiExcludeController, HostGuards, GetPage, PostForm, Reply, type RouteRequest } from '../../../pages/src';
import type { ResolvedAdminOptions } from '../admin-options';
import { DashboardActions } from './dashboard-actions';
import { DashboardPages } from './dashboard-pages';
import { DashboardResponder } from './dashboard-responder';
import { HandlerPages } from './handler-pages';
import { HeadersGuard } from './headers.guard';
import { ReceiverPages } from './receiver-pages';
import { SignInFilter } from './sign-in';
import { handlersPath, schedulesPath } from './view/links';

/** The routes of the dashboard. */
abstract class DashboardRoutes {
  constructor(
    @Inject(DashboardPages) private readonly pages: DashboardPages,
    @Inject(ReceiverPages) private readonly receiverPages: ReceiverPages,
    @Inject(HandlerPages) private readonly handlerPages: HandlerPages,
    @Inject(DashboardActions) private readonly actions: DashboardActions,
    @Inject(DashboardResponder) private readonly responder: DashboardResponder,
  ) {}

  @Get()
  start(@Req() request: RouteRequest): Reply {
    return this.responder.redirectToOverview(request);
  }

  @GetPage('now')
  now(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.now(view, query));
  }

  @GetPage(handlersPath)
  handlers(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.handlerPages.list(view, query));
  }

  @GetPage('handler')
  handler(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.handlerPages.show(view, query));
  }

  @GetPage('messages')
  messages(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.messages(view, query));
  }

  @GetPage('messages/:id')
  message(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.responder.page(request, (view) => this.pages.message(view, request.params.id));
  }

  @GetPage('failures')
  failures(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.receiverPages.failures(view, query));
  }

  @GetPage('receiver')
  receiver(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.receiverPages.show(view, query));
  }

  @GetPage('receivers')
  receivers(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.receiverPages.list(view, query));
  }

  @GetPage('processes')
  processes(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.handlerPages.processes(view, query));
  }

  @GetPage(schedulesPath)
  schedules(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.handlerPages.schedules(view, query));
  }

  @GetPage('replay')
  replay(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.handlerPages.replay(view, query));
  }

  @GetPage('run-again')
  runAgain(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.runAgain(view, query));
  }

  @GetPage('confirm')
  confirm(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.confirm(view, query));
  }

  @GetPage('log')
  log(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.log(view, query));
  }

  @GetPage('search')
  search(@Req() request: RouteRequest): Promise<Reply> {
    return this.responder.page(request, (view, query) => this.pages.search(view, query));
  }

  @Get('assets/:name')
  asset(@Req() request: RouteRequest<'name'>): Reply {
    return this.responder.asset(request.params.name);
  }

  @Get('sign-in')
  signIn(): Reply {
    // With `signInPage`, the middleware responds before this.
    return Reply.redirect('./now');
  }

  @PostForm(':action')
  act(@Req() request: RouteRequest<'action'>): Promise<Reply> {
    return this.responder.handleForm(request, (form, actor, view, query) =>
      this.actions.run(request.params.action, form, actor, view, query),
    );
  }
}

/** Creates the dashboard's controller with its path and guards. */
export function dashboardController({ path, signInPage }: Pick<ResolvedAdminOptions, 'path' | 'signInPage'>): Type {
  // Version-neutral, because browsers can't send a version header.
  @ApiExcludeController()
  @Controller({ path, version: VERSION_NEUTRAL })
  @UseGuards(HeadersGuard, HostGuards)
  class DashboardController extends DashboardRoutes {}
  if (signInPage) UseFilters(SignInFilter)(DashboardController);
  return DashboardController;
}
