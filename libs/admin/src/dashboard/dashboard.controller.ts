import {
  Controller,
  Get,
  Inject,
  Param,
  Req,
  Res,
  UseFilters,
  UseGuards,
  VERSION_NEUTRAL,
  type Type,
} from '@nestjs/common';
import { ApiExcludeController, HostGuards, type IncomingRequest, GetPage, PostForm } from '../../../pages/src';
import type { ResolvedAdminOptions } from '../admin-options';
import { DashboardActions } from './dashboard-actions';
import { DashboardPages } from './dashboard-pages';
import { DashboardResponder } from './dashboard-responder';
import { HandlerPages } from './handler-pages';
import { HeadersGuard } from './headers.guard';
import { ReceiverPages } from './receiver-pages';
import { SignInFilter } from './sign-in';
import { handlersPath } from './view/links';

/** The routes of the dashboard. They use `@Res()`, so that the application's interceptors can't wrap the pages. */
abstract class DashboardRoutes {
  constructor(
    @Inject(DashboardPages) private readonly pages: DashboardPages,
    @Inject(ReceiverPages) private readonly receiverPages: ReceiverPages,
    @Inject(HandlerPages) private readonly handlerPages: HandlerPages,
    @Inject(DashboardActions) private readonly actions: DashboardActions,
    @Inject(DashboardResponder) private readonly responder: DashboardResponder,
  ) {}

  @Get()
  start(@Req() request: IncomingRequest, @Res() response: unknown): void {
    this.responder.redirectToOverview(request, response);
  }

  @GetPage('now')
  now(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.now(view, query));
  }

  @GetPage(handlersPath)
  handlers(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.handlerPages.list(view, query));
  }

  @GetPage('handler')
  handler(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.handlerPages.show(view, query));
  }

  @GetPage('messages')
  messages(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.messages(view, query));
  }

  @GetPage('messages/:id')
  message(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.responder.sendPage(request, response, (view) => this.pages.message(view, id));
  }

  @GetPage('failures')
  failures(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.receiverPages.failures(view, query));
  }

  @GetPage('receiver')
  receiver(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.receiverPages.show(view, query));
  }

  @GetPage('receivers')
  receivers(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.receiverPages.list(view, query));
  }

  @GetPage('processes')
  processes(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.handlerPages.processes(view, query));
  }

  @GetPage('replay')
  replay(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.handlerPages.replay(view, query));
  }

  @GetPage('run-again')
  runAgain(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.runAgain(view, query));
  }

  @GetPage('confirm')
  confirm(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.confirm(view, query));
  }

  @GetPage('log')
  log(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.log(view, query));
  }

  @GetPage('search')
  search(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.responder.sendPage(request, response, (view, query) => this.pages.search(view, query));
  }

  @Get('assets/:name')
  asset(@Param('name') name: string, @Res() response: unknown): void {
    this.responder.sendAsset(response, name);
  }

  @Get('sign-in')
  signIn(@Res() response: unknown): void {
    // With `signInPage`, the middleware responds before this.
    this.responder.redirect(response, './now');
  }

  @PostForm(':action')
  act(@Req() request: IncomingRequest, @Res() response: unknown, @Param('action') action: string): Promise<void> {
    return this.responder.handleForm(request, response, (form, actor, view, query) =>
      this.actions.run(action, form, actor, view, query),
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
