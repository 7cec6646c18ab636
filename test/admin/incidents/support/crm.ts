import { startTestReceiver, type TestReceiver } from '../../../support/receiver';

export interface Account {
  readonly accountId: string;
  readonly tenant: string;
}

/** A moment that lies somewhere between two times, in ms on the incident's clock. */
export interface Moment {
  readonly earliest: number;
  /** Infinity until the test knows that the moment is over. */
  latest: number;
}

/** A request as the CRM saw it. Its moment ends when the workers have counted it. */
export interface Request extends Account, Moment {
  status: number | 'held';
}

/** A CRM that can be down for some tenants, or hold its answers. Its record is the truth of an incident. */
export class Crm {
  readonly requests: Request[] = [];
  isDownFor: (tenant: string) => boolean = () => false;
  /** How many further requests it accepts before it holds its answers. */
  acceptsUpTo = Infinity;
  private readonly held: (() => void)[] = [];

  private constructor(private readonly server: TestReceiver) {}

  static async start(now: () => number): Promise<Crm> {
    const crm = new Crm(await startTestReceiver());
    crm.server.answer(({ body }) => crm.answer(JSON.parse(body.toString()) as Account, now()));
    return crm;
  }

  get url(): string {
    return this.server.url;
  }

  withStatus(status: Request['status']): Request[] {
    return this.requests.filter((request) => request.status === status);
  }

  /** Accepts the requests that it holds, and all further ones. */
  release(): void {
    this.acceptsUpTo = Infinity;
    for (const accept of this.held.splice(0)) accept();
  }

  close(): void {
    this.release();
    this.server.close();
  }

  private async answer(account: Account, at: number): Promise<number> {
    const request: Request = { ...account, earliest: at, latest: Infinity, status: 'held' };
    this.requests.push(request);
    if (this.isDownFor(account.tenant)) return (request.status = 503);
    this.acceptsUpTo -= 1;
    if (this.acceptsUpTo < 0) await new Promise<void>((accept) => this.held.push(accept));
    return (request.status = 204);
  }
}
