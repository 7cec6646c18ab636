// A URL can't fake a result. `?sent=`, `?pending=` and `?unsubscribed` only say what to look up.
import { Req } from '@nestjs/common';
import { GetPage, type IncomingRequest, PostForm, type Reply, type RouteRequest } from '../../../pages/src';
import * as endpoints from './endpoint-actions';
import * as messages from './message-actions';
import * as recoveries from './recovery-actions';
import * as secrets from './secret-actions';
import { eventsPage } from '../pages/events-page';
import { problemPage } from '../pages/view';
import type { Action } from './visit';

/** The pages and forms of the portal. */
export abstract class PortalRoutes {
  /** Identifies the visitor, runs the action of a route, and returns its answer. */
  protected abstract serve(request: IncomingRequest, action: Action): Promise<Reply>;

  @GetPage('endpoints')
  endpoints(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, endpoints.showEndpoints);
  }

  @PostForm('endpoints')
  create(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, requireAdding(endpoints.createEndpoint));
  }

  @GetPage('endpoints/new')
  add(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, requireManageRight(requireAdding(endpoints.newEndpoint)));
  }

  @GetPage('endpoints/:id')
  endpoint(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.showEndpoint(visit, request.params.id));
  }

  @PostForm('endpoints/:id')
  update(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.updateEndpoint(visit, request.params.id));
  }

  @GetPage('endpoints/:id/edit')
  edit(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(
      request,
      requireManageRight((visit) => endpoints.editEndpoint(visit, request.params.id)),
    );
  }

  @PostForm('endpoints/:id/test')
  test(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.sendTest(visit, request.params.id));
  }

  @GetPage('endpoints/:id/rotate')
  askRotate(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(
      request,
      requireManageRight((visit) => secrets.showRotatePage(visit, request.params.id)),
    );
  }

  @PostForm('endpoints/:id/rotate')
  rotate(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => secrets.rotateSecret(visit, request.params.id));
  }

  @PostForm('endpoints/:id/revoke')
  revoke(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => secrets.revokeOldSecrets(visit, request.params.id));
  }

  @PostForm('endpoints/:id/enable')
  enable(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.enableEndpoint(visit, request.params.id));
  }

  @PostForm('endpoints/:id/disable')
  disable(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.disableEndpoint(visit, request.params.id));
  }

  @PostForm('endpoints/:id/remove')
  remove(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => endpoints.removeEndpoint(visit, request.params.id));
  }

  @GetPage('endpoints/:id/missed')
  missed(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => recoveries.showMissed(visit, request.params.id));
  }

  @GetPage('endpoints/:id/missed.csv')
  exportMissed(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => recoveries.exportMissed(visit, request.params.id));
  }

  @PostForm('endpoints/:id/recover')
  recover(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => recoveries.recover(visit, request.params.id));
  }

  @PostForm('endpoints/:id/stop')
  stop(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => recoveries.stopRecovery(visit, request.params.id));
  }

  @GetPage('messages.csv')
  export(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, messages.exportMessages);
  }

  @GetPage('messages')
  messages(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, messages.showMessages);
  }

  @GetPage('messages/:id')
  message(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => messages.showMessage(visit, request.params.id));
  }

  @PostForm('messages/:id/resend')
  resend(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => messages.resendMessage(visit, request.params.id));
  }

  @PostForm('messages/:id/skip')
  skip(@Req() request: RouteRequest<'id'>): Promise<Reply> {
    return this.serve(request, (visit) => messages.skipMessage(visit, request.params.id));
  }

  @GetPage('events')
  events(@Req() request: RouteRequest): Promise<Reply> {
    return this.serve(request, ({ view, catalog, findExampleHeaders }) =>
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
    visit.view.canManage ? action(visit) : problemPage(visit.view, 'refused', visit.view.t('notAllowed'), 403);

/** Wraps the form that adds an endpoint and its action, which don't exist if the option `canAddEndpoints` is off. */
const requireAdding =
  (action: Action): Action =>
  (visit) => {
    const { view } = visit;
    return view.canAdd
      ? action(visit)
      : problemPage(view, 'notFound', view.t('noEndpointsElsewhere', { name: view.name }), 404);
  };
