import type { Field, Form, SitePage } from './site-page';

/** The tab whose form is checked, or the other one, which makes that form's page stale. */
export type Tab = 'checked' | 'other';

/** What happened when a form was sent from a stale page. */
export interface StaleOutcome {
  readonly form: Form;
  /** The form that the other tab has sent meanwhile. */
  readonly rival: Form;
  readonly answer: SitePage;
  /** The states just before and after the stale form was sent. */
  readonly before: unknown;
  readonly after: unknown;
}

/** What `checkForms` needs to know about a site. */
export interface Site {
  /** Resets the site's data, and returns the pages where a user begins. It is called before each trial. */
  start(): Promise<{ readonly urls: readonly string[]; readonly cookie?: string }>;
  /**
   * Reads what the forms can change, as JSON. Trials are compared with each other, so leave out what differs between
   * two starts, such as secrets. UUIDs and ISO times are masked. Key rows by a name, so that a change has a stable
   * path.
   */
  state(): Promise<unknown>;
  /** Returns the text to enter, whether to tick a box, or undefined to leave the field as it is. */
  fill?(field: Field, form: Form, tab: Tab): string | boolean | undefined;
  /** Waits for the background work that a form has started. */
  settle?(): Promise<void>;
  /** Whether a link of the same origin belongs to the site. Default: all do. */
  includes?(url: URL): boolean;
  /** Whether to try this form, such as only one of several choices of a menu. Default: all are tried. */
  isTried?(form: Form): boolean;
  /** Returns the failure that an answer reports. Default: a status from 400, an alert or a red notice. */
  failureOf?(answer: SitePage): string | undefined;
  /** Whether the other tab tries `rival`, another form of the same page, to make `form` stale. Default: it tries all. */
  isRival?(rival: Form, form: Form): boolean;
  /** Whether it is right to refuse a stale form although the other tab has sent the same one. Default: never. */
  isRightRefusal?(outcome: StaleOutcome): boolean;
  /** Returns a harm that only this site can recognize. */
  harmOf?(outcome: StaleOutcome): string | undefined;
  /** How many pages with the same kind of URL one crawl opens. Default: 4. */
  readonly pagesPerKind?: number;
}
