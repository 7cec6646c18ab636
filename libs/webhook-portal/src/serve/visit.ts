import type { StreamableFile } from '@nestjs/common';
import type { CatalogEntry, TenantWebhooks } from '../../../webhooks/src';
import type { FindExampleHeaders } from '../pages/events-page';
import type { Redirect, Page, View } from '../pages/view';

/** A request to the portal, with everything that an action needs. */
export interface Visit {
  readonly view: View;
  /** The webhooks API, limited to the endpoints and messages of the visitor's tenant. */
  readonly webhooks: TenantWebhooks;
  readonly catalog: readonly CatalogEntry[];
  readonly findExampleHeaders: FindExampleHeaders;
  readonly maxEndpoints: number;
  readonly query: URLSearchParams;
  /** The fields of the submitted form. Empty for a GET request. */
  readonly form: URLSearchParams;
}

/** A file that the browser saves. */
export interface Download {
  readonly file: StreamableFile;
}

/** The result of an action: a page, a redirect or a file. */
export type Answer = Page | Redirect | Download;

/** Handles one route of the portal for an identified visitor. */
export type Action = (visit: Visit) => Answer | Promise<Answer>;

/** The idempotency key of a form, as an option, if the form has one. */
export function idempotencyOption(form: URLSearchParams): { readonly idempotencyKey?: string } {
  const idempotencyKey = form.get('once');
  return idempotencyKey ? { idempotencyKey } : {};
}
