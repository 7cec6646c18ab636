import type { StreamableFile } from '@nestjs/common';
import type { CatalogEntry, EndpointSummary, TenantWebhooks } from 'nest-deliveries/webhooks';
import type { ExampleOf } from '../pages/events-page';
import type { GoTo, Page, View } from '../pages/view';

/** A request to the portal, with everything that an action needs. */
export interface Visit {
  readonly view: View;
  /** Only the visitor's own endpoints and messages. */
  readonly webhooks: TenantWebhooks;
  readonly catalog: readonly CatalogEntry[];
  readonly exampleOf: ExampleOf;
  readonly maxEndpoints: number;
  readonly query: URLSearchParams;
  /** Empty unless a form was sent. */
  readonly form: URLSearchParams;
}

/** A file that the browser saves. */
export interface Download {
  readonly file: StreamableFile;
}

export type Answer = Page | GoTo | Download;

export type Action = (visit: Visit) => Answer | Promise<Answer>;

/** The idempotency key of a form, as an option. Forms that an earlier release showed have none. */
export function onceOf(form: URLSearchParams): { readonly idempotencyKey?: string } {
  const idempotencyKey = form.get('once');
  return idempotencyKey ? { idempotencyKey } : {};
}

/** All endpoints of the visitor. */
export async function allEndpoints(webhooks: TenantWebhooks, after?: string): Promise<EndpointSummary[]> {
  const { items, next } = await webhooks.endpoints(after);
  return [...items, ...(next === undefined ? [] : await allEndpoints(webhooks, next))];
}
