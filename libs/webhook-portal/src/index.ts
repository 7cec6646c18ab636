export { WebhookPortalModule, type WebhookPortalAsyncOptions } from './webhook-portal.module';
export type { PortalSession, WebhookPortalOptions } from './webhook-portal.options';
export { WebhookPortal, type PortalLink } from './webhook-portal';
export { redactPortalToken, type PortalRights } from './link/portal-links';
export type { PortalTheme } from './look/theme';
export type { PortalTranslation, PluralTexts } from './texts/phrases';
