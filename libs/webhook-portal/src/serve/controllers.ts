import {
  Controller,
  ForbiddenException,
  Get,
  Inject,
  Req,
  type Type,
  UseGuards,
  VERSION_NEUTRAL,
} from '@nestjs/common';
import { integerAsText } from '../../../options/src';
import {
  ApiExcludeController,
  requestCookie,
  decorateRoutes,
  formToken,
  HostGuards,
  type IncomingRequest,
  requestPath,
  requestQuery,
  requestUserName,
  relativeRoot,
  Reply,
  type RouteRequest,
  SiteRoutes,
  crossSiteProblem,
  GetPage,
  pageDepth,
} from '../../../pages/src';
import { knownZone } from '../link/locale';
import { type LinkedVisit, linkRoute, linkSegmentCount, PortalLinks } from '../link/portal-links';
import { problemPage } from '../pages/view';
import type { ResolvedSession, ResolvedEarlyOptions, ResolvedPortalOptions } from '../webhook-portal.options';
import { PortalRoutes } from './portal-routes';
import { type PageAddress, portalOptionsToken, PortalServer, type Visitor } from './portal-server';
import type { Action } from './visit';

/** The name of the cookie that remembers the time zone of a signed-in user's browser. */
const zoneCookie = 'nest-deliveries-zone';

/** Creates the controllers of a portal module. Each module gets its own classes, because paths and guards differ. */
export function portalControllers({ path, linkDecorators, session }: ResolvedEarlyOptions): Type[] {
  const publicControllers = [linkController(path), assetController(path), cutLinkController(path)];
  for (const controller of publicControllers) decorateRoutes(controller, linkDecorators);
  if (!session) return publicControllers;
  const signedIn = sessionController(path, session);
  decorateRoutes(signedIn, session.decorators ?? []);
  return [...publicControllers, signedIn];
}

/** Creates the controller that serves the style sheet, the script and the logo. */
function assetController(path: string): Type {
  @ApiExcludeController()
  @Controller({ path: `${path}/assets`, version: VERSION_NEUTRAL })
  class PortalAssetController {
    constructor(@Inject(PortalServer) private readonly server: PortalServer) {}

    @Get(':name')
    asset(@Req() request: RouteRequest<'name'>): Reply {
      return this.server.asset(request.params.name);
    }
  }
  return PortalAssetController;
}

/** Creates the controller of the pages behind links. The URL identifies the visitor, so forms need no CSRF token. */
function linkController(path: string): Type {
  @ApiExcludeController()
  @Controller({ path: `${path}/link/${linkRoute}`, version: VERSION_NEUTRAL })
  class PortalLinkController extends PortalRoutes {
    constructor(
      @Inject(PortalServer) private readonly server: PortalServer,
      @Inject(PortalLinks) private readonly links: PortalLinks,
      @Inject(portalOptionsToken) private readonly options: ResolvedPortalOptions,
    ) {
      super();
    }

    /** Answers with a new token, for a page that stays open. */
    @GetPage('renew')
    renew(@Req() request: IncomingRequest): Reply {
      const depth = pageDepth(request);
      const visit = this.links.read(linkToken(request, depth));
      if (!visit) return this.server.deadLinkPage(request, linkPageAddress(depth), 'timedOut');
      return new Reply(200, { 'Content-Type': 'text/plain; charset=utf-8' }, this.links.issue(visit, visit.openedAt));
    }

    protected async serve(request: IncomingRequest, action: Action): Promise<Reply> {
      const depth = pageDepth(request);
      const visit = this.links.read(linkToken(request, depth));
      const address = linkPageAddress(depth);
      if (!visit) return this.server.deadLinkPage(request, address, 'timedOut');
      if (request.method === 'GET') {
        const next = this.nextLink(request, visit);
        const page = pathSegments(request).slice(-depth).join('/') + queryWithoutZone(request);
        if (next) {
          return Reply.redirect(`${relativeRoot(request, depth)}${pathAboveToken}${next}/${page}`);
        }
      }
      const visitor: Visitor = { ...visit, canManage: visit.rights === 'manage', endsAt: new Date(visit.endsAt) };
      return this.server.serve(request, visitor, { ...address, ancestors: this.options.frameAncestors ?? [] }, action);
    }

    /** Issues a new token if the current one expires soon, or lacks the time zone that the browser has reported. */
    private nextLink(request: IncomingRequest, visit: LinkedVisit): string | undefined {
      const timeZone = visit.timeZone ?? knownZone(requestQuery(request).get('zone'));
      if (timeZone === visit.timeZone && !this.links.needsRenewal(visit)) return undefined;
      return this.links.issue({ ...visit, timeZone }, visit.openedAt);
    }
  }
  return PortalLinkController;
}

/**
 * Creates the controller for links that were cut short, as happens in emails and chats. Wildcards differ between the
 * routers and versions of Nest, so each length has a route. They must come after the routes of the pages.
 */
function cutLinkController(path: string): Type {
  @ApiExcludeController()
  @Controller({ path, version: VERSION_NEUTRAL })
  class PortalCutLinkController {
    constructor(
      @Inject(PortalServer) private readonly server: PortalServer,
      @Inject(PortalLinks) private readonly links: PortalLinks,
    ) {}

    /** Redirects to the first page if the link still has its whole token, and otherwise says that it is incomplete. */
    @Get(['link', 'link/:a', 'link/:a/:b', 'link/:a/:b/:c', `link/${linkRoute}`, `link/${linkRoute}/:page`])
    cutLink(@Req() request: IncomingRequest): Reply {
      const segments = pathSegments(request);
      const afterLink = segments.slice(segments.findLastIndex((segment) => /^link$/i.test(segment)) + 1);
      const depth = afterLink.length + 1;
      const token = afterLink.slice(0, linkSegmentCount).join('/');
      if (afterLink.length >= linkSegmentCount && this.links.read(decodeURIComponent(token))) {
        return Reply.redirect(`${relativeRoot(request, depth)}link/${token}/endpoints`);
      }
      return this.server.deadLinkPage(request, { depth, assets: 'assets/' }, 'linkIncomplete');
    }
  }
  return PortalCutLinkController;
}

const pathSegments = (request: IncomingRequest): string[] => requestPath(request).split('/').filter(Boolean);

/** Extracts the link's token from the path of a request for a page with `depth` segments. */
const linkToken = (request: IncomingRequest, depth: number): string =>
  decodeURIComponent(
    pathSegments(request)
      .slice(-depth - linkSegmentCount, -depth)
      .join('/'),
  );

/** The relative path from the root of a link's pages to the folder above the token. */
const pathAboveToken = '../'.repeat(linkSegmentCount);

/** Describes where a page behind a link is: its depth, and the way to the assets. */
const linkPageAddress = (depth: number): PageAddress => ({ depth, assets: `${pathAboveToken}../assets/` });

function queryWithoutZone(request: IncomingRequest): string {
  const query = requestQuery(request);
  query.delete('zone');
  return query.size > 0 ? `?${query.toString()}` : '';
}

/** Creates the controller of the pages for users who are signed in to the application. */
function sessionController(path: string, { tenantOf, canManage }: ResolvedSession): Type {
  @ApiExcludeController()
  @Controller({ path, version: VERSION_NEUTRAL })
  @UseGuards(HostGuards)
  class PortalSessionController extends PortalRoutes {
    constructor(
      @Inject(PortalServer) private readonly server: PortalServer,
      @Inject(SiteRoutes) private readonly routes: SiteRoutes,
      @Inject(portalOptionsToken) private readonly options: ResolvedPortalOptions,
    ) {
      super();
    }

    /** Redirects from the portal's own path to the list of endpoints. */
    @Get()
    start(@Req() request: IncomingRequest): Reply {
      return Reply.redirect(`${this.routes.folderFromStart(request)}endpoints`);
    }

    protected async serve(request: IncomingRequest, action: Action): Promise<Reply> {
      const depth = pageDepth(request);
      const tenant = await tenantOf(request);
      if (!tenant) throw new ForbiddenException('This user has no webhooks.');
      const { token, cookie } = formToken(request);
      const reportedZone = knownZone(requestQuery(request).get('zone'));
      const visitor: Visitor = {
        // `Webhooks.of` checks it.
        tenant: integerAsText(tenant) as string,
        actor: requestUserName(request),
        canManage: (await canManage?.(request)) ?? true,
        timeZone: reportedZone ?? knownZone(requestCookie(request, zoneCookie)),
        formToken: token,
      };
      const address = { depth, assets: 'assets/', ancestors: this.options.frameAncestors ?? ["'self'"] };
      const reply = await this.server.serve(request, visitor, address, (visit) => {
        const problem = request.method === 'POST' && crossSiteProblem(request, visit.form);
        if (problem === 'other-host') this.server.warnOfOtherHost();
        return problem ? problemPage(visit.view, 'refused', visit.view.t('foreignForm'), 403) : action(visit);
      });
      return reply.withCookies(cookie, reportedZone && `${zoneCookie}=${reportedZone}; Path=/; SameSite=Strict`);
    }
  }
  return PortalSessionController;
}
