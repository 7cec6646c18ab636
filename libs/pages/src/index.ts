export { asset, isAssetExtension, type Asset, type AssetExtension } from './asset';
export { renderHtmlDocument, type Page } from './document';
export { acceptEmptyDelete } from './empty-bodies';
export { BearerEntranceGuard, EntranceGuard } from './entrance.guard';
export { decorateRoutes } from './host-decorators';
export { refuseForeignReads } from './foreign-requests';
export { type ConfiguredGuards, HostGuards, hostGuardsToken } from './host-guards';
export { acceptForms, readForm } from './form';
export { Html, html, type HtmlValue, raw } from './html';
export { GetPage, pageDepth, PostForm } from './page-route';
export {
  requestCookie,
  requestHeader,
  type IncomingRequest,
  requestPath,
  requestQuery,
  requestUserName,
  relativeRoot,
  type RouteRequest,
} from './request';
export { Reply } from './reply';
export { servedPath, SiteRoutes } from './routes';
export { formToken, crossSiteProblem, type FormProblem, hostHeaderAdvice } from './same-site';
export { bodyView, readableText } from './look/body';
export { type Point, type Series, timeChart, type TimeChart } from './look/chart';
export { badge, card, type Fact, facts, heading, type Stat, stats, type Tab, tabs, type Tone } from './look/parts';
export { type Column, type Row, table } from './look/table';
export { palette, theme } from './look/theme';
export {
  ApiBody,
  ApiExcludeController,
  ApiHeader,
  ApiOkResponse,
  ApiOperation,
  ApiProperty,
  ApiQuery,
  ApiResponse,
  ApiTags,
  type Schema,
} from './open-api';
