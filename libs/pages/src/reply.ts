/** What a route returns if it sets the status, headers or cookies of its response, as a page or a redirect does. */
export class Reply {
  constructor(
    readonly status: number,
    readonly headers: Readonly<Record<string, string>>,
    readonly body: unknown,
    readonly cookies: readonly string[] = [],
  ) {}

  /**
   * Creates a redirect with the status 303.
   *
   * @param location relative to the URL of the request
   */
  static redirect(location: string): Reply {
    return new Reply(303, { Location: location }, '');
  }

  /** Returns a copy that also sets these cookies. It leaves out those that are undefined. */
  withCookies(...cookies: readonly (string | undefined)[]): Reply {
    const added = cookies.filter((cookie) => cookie !== undefined);
    return new Reply(this.status, this.headers, this.body, [...this.cookies, ...added]);
  }
}
