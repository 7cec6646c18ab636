/** The URLs of pages that emails link to. */
export class PublicPages {
  /** @param baseUrl the public URL of the application, without a trailing slash */
  constructor(
    private readonly baseUrl: string,
    /** Whether the dashboard is served, which shows alerts to operators. */
    private readonly hasDashboard: boolean,
  ) {}

  verification = (token: string): string => `${this.baseUrl}/verify?token=${token}`;
  recovery = (token: string): string => `${this.baseUrl}/recover?token=${token}`;
  notification = (id: string): string => `${this.baseUrl}/inbox/${id}`;
  undo = (recoveryId: string): string => `${this.baseUrl}/recoveries/${recoveryId}/undo`;
  unsubscribe = (token: string): string => `${this.baseUrl}/unsubscribe/${token}`;
  /** The page that shows alerts to operators, or undefined if the dashboard is not served. */
  alerts = (): string | undefined => (this.hasDashboard ? `${this.baseUrl}/admin/deliveries` : undefined);

  /** The URL for one-click unsubscribe. It is undefined without https, which RFC 8058 and mail clients require. */
  oneClick = (token: string): string | undefined =>
    this.baseUrl.startsWith('https:') ? this.unsubscribe(token) : undefined;
}
