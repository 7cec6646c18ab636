/** The URLs of pages that emails link to. */
export class PublicPages {
  /** @param base the public URL of the application, without a trailing slash */
  constructor(
    private readonly base: string,
    /** Whether the dashboard is served, which shows alerts to operators. */
    private readonly dashboard: boolean,
  ) {}

  verification = (token: string): string => `${this.base}/verify?token=${token}`;
  recovery = (token: string): string => `${this.base}/recover?token=${token}`;
  inbox = (): string => `${this.base}/inbox`;
  notification = (id: string): string => `${this.base}/inbox/${id}`;
  undo = (recoveryId: string): string => `${this.base}/recoveries/${recoveryId}/undo`;
  unsubscribe = (token: string): string => `${this.base}/unsubscribe/${token}`;
  /** The page that shows alerts to operators, or undefined if the dashboard is not served. */
  alerts = (): string | undefined => (this.dashboard ? `${this.base}/admin/deliveries` : undefined);

  /** The URL for one-click unsubscribe. It is undefined without https, which RFC 8058 and mail clients require. */
  oneClick = (token: string): string | undefined =>
    this.base.startsWith('https:') ? this.unsubscribe(token) : undefined;
}
