import type { Notice, PageContent } from './view/view';

/** The response to a request: a page, or a redirect to one. */
export type DashboardResponse =
  | { readonly page: PageContent; readonly status?: number }
  | {
      /** Relative to the root of the dashboard. */
      readonly goTo: string;
      /** Shown on the next page. */
      readonly notice?: Notice;
    };
