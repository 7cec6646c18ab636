import { Param, Req, Res } from '@nestjs/common';
import { type IncomingRequest, GetPage, PostForm } from '../../../pages/src';
import * as endpoints from './endpoint-actions';
import * as messages from './message-actions';
import * as resends from './resend-actions';
import * as secrets from './secret-actions';
import { eventsPage } from '../pages/events-page';
import { problemPage } from '../pages/view';
import type { Action } from './visit';

/** The pages and forms of the portal. They use `@Res()`, so that the application's interceptors can't wrap them. */
export abstract class PortalRoutes {
  /** Identifies the visitor, runs the action of a route, and sends its answer. */
  protected abstract serve(request: IncomingRequest, response: unknown, action: Action): Promise<void>;

  @GetPage('endpoints')
  endpoints(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, endpoints.showEndpoints);
  }

  @PostForm('endpoints')
  create(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, requireAdding(endpoints.createEndpoint));
  }

  @GetPage('endpoints/new')
  add(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, requireManageRight(requireAdding(endpoints.newEndpoint)));
  }

  @GetPage('endpoints/:id')
  endpoint(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.showEndpoint(visit, id));
  }

  @PostForm('endpoints/:id')
  update(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.updateEndpoint(visit, id));
  }

  @GetPage('endpoints/:id/edit')
  edit(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(
      request,
      response,
      requireManageRight((visit) => endpoints.editEndpoint(visit, id)),
    );
  }

  @PostForm('endpoints/:id/test')
  test(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.sendTest(visit, id));
  }

  @GetPage('endpoints/:id/rotate')
  askRotate(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(
      request,
      response,
      requireManageRight((visit) => secrets.showRotatePage(visit, id)),
    );
  }

  @PostForm('endpoints/:id/rotate')
  rotate(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => secrets.rotateSecret(visit, id));
  }

  @PostForm('endpoints/:id/revoke')
  revoke(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => secrets.revokeOldSecrets(visit, id));
  }

  @PostForm('endpoints/:id/enable')
  enable(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.enableEndpoint(visit, id));
  }

  @PostForm('endpoints/:id/disable')
  disable(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.disableEndpoint(visit, id));
  }

  @PostForm('endpoints/:id/remove')
  remove(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => endpoints.removeEndpoint(visit, id));
  }

  @GetPage('endpoints/:id/resend')
  countFailed(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(
      request,
      response,
      requireManageRight((visit) => resends.countFailed(visit, id)),
    );
  }

  @PostForm('endpoints/:id/resend')
  resendFailed(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => resends.resendFailed(visit, id));
  }

  @PostForm('endpoints/:id/recover')
  recover(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => resends.recover(visit, id));
  }

  @GetPage('messages.csv')
  export(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, messages.exportMessages);
  }

  @GetPage('messages')
  messages(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, messages.showMessages);
  }

  @GetPage('messages/:id')
  message(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => messages.showMessage(visit, id));
  }

  @PostForm('messages/:id/resend')
  resend(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => messages.resendMessage(visit, id));
  }

  @PostForm('messages/:id/skip')
  skip(@Req() request: IncomingRequest, @Res() response: unknown, @Param('id') id: string): Promise<void> {
    return this.serve(request, response, (visit) => messages.skipMessage(visit, id));
  }

  @GetPage('events')
  events(@Req() request: IncomingRequest, @Res() response: unknown): Promise<void> {
    return this.serve(request, response, ({ view, catalog, findExampleHeaders }) =>
      eventsPage(view, catalog, findExampleHeaders),
    );
  }
}

/**
 * Wraps the action of a page that only holds a form, so that read-only visitors get 403. Submitted forms need no
 * wrapper, because the server always refuses them for such visitors.
 */
const requireManageRight =
  (action: Action): Action =>
  (visit) =>
    visit.view.canManage ? action(visit) : problemPage(visit.view, 'failed', visit.view.t('notAllowed'), 403);

/** Wraps the form that adds an endpoint and its action, which don't exist if the option `canAddEndpoints` is off. */
const requireAdding =
  (action: Action): Action =>
  (visit) => {
    const { view } = visit;
    return view.canAdd
      ? action(visit)
      : problemPage(view, 'notFound', view.t('noEndpointsElsewhere', { name: view.name }), 404);
  };
