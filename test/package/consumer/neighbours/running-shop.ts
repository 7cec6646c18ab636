import { type ChildProcess, spawn } from 'node:child_process';
import { createHmac, randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { stripVTControlCharacters } from 'node:util';
import { signStandard, StandardSecret } from 'nest-deliveries/webhooks';
import type { Platform } from '../../../support/http-platforms';
import { startTestReceiver, type TestReceiver } from '../../../support/receiver';
import { createTestDatabase, type TestDatabase } from '../../../support/test-database';
import type { NeighbourName } from './app/set-ups';

export type Customer = 'ada' | 'bob';

const jwtSecret = randomBytes(32).toString('hex');
const senderSecret = `whsec_${randomBytes(32).toString('base64')}`;

/** Returns a JSON Web Token for this user. */
export function tokenOf(user: string): string {
  const parts = [{ alg: 'HS256', typ: 'JWT' }, { sub: user }];
  const content = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${content}.${createHmac('sha256', jwtSecret).update(content).digest('base64url')}`;
}

/** The installed application in a process of its own, with its database and the servers that it calls. */
export class RunningShop {
  /** What the process has written so far. */
  log = '';
  origin = '';
  /** The paths of all GET routes as they are declared, without the global prefix. */
  getRoutes: readonly string[] = [];
  private portalPaths!: Record<Customer, string>;
  private child!: ChildProcess;
  private closed!: Promise<unknown>;

  private constructor(
    readonly neighbours: readonly NeighbourName[],
    readonly database: TestDatabase,
    readonly receivers: Readonly<Record<Customer | 'crm' | 'sentry', TestReceiver>>,
  ) {}

  static async create(neighbours: readonly NeighbourName[]): Promise<RunningShop> {
    const [ada, bob, crm, sentry] = await Promise.all([1, 2, 3, 4].map(() => startTestReceiver()));
    const receivers = { ada: ada!, bob: bob!, crm: crm!, sentry: sentry! };
    return new RunningShop(neighbours, await createTestDatabase(), receivers);
  }

  /** @throws Error with the log, if the process ends before it listens */
  async start(folder: string, platform: Platform): Promise<void> {
    const env = {
      PATH: process.env.PATH,
      PLATFORM: platform,
      NEIGHBOURS: this.neighbours.join(),
      DATABASE_URL: this.database.url,
      CRM_URL: this.receivers.crm.url,
      SENTRY_DSN: `http://key@${new URL(this.receivers.sentry.url).host}/1`,
      JWT_SECRET: jwtSecret,
      SENDER_SECRET: senderSecret,
      WEBHOOK_KEYS: `1:${randomBytes(32).toString('base64')}`,
    };
    this.child = spawn(process.execPath, ['main.js'], { cwd: folder, env, stdio: ['ignore', 'pipe', 'pipe', 'ipc'] });
    for (const stream of [this.child.stdout!, this.child.stderr!]) {
      stream.setEncoding('utf8').on('data', (text: string) => (this.log += stripVTControlCharacters(text)));
    }
    this.closed = once(this.child, 'close');
    const [message] = await Promise.race([once(this.child, 'message'), this.closed.then(() => [])]);
    if (!message) throw new Error(`The application has ended: ${this.log}`);
    this.origin = message.url;
    this.portalPaths = message.portals;
    this.getRoutes = message.getRoutes;
  }

  /** The URL of one of the package's routes, which have no version. */
  urlOf(path: string): string {
    return `${this.origin}${this.hasPrefix ? '/shop' : ''}/${path}`;
  }

  /** The URL of one of the application's own routes. */
  ownUrlOf(path: string): string {
    return this.urlOf(this.hasPrefix ? `v1/${path}` : path);
  }

  portalOf(customer: Customer): string {
    return this.origin + this.portalPaths[customer];
  }

  /** Calls a JSON route as a user. With a body, it is a POST. */
  async call(user: string, url: string, body?: object): Promise<{ status: number; headers: Headers; json: any }> {
    const response = await fetch(url, {
      headers: { authorization: `Bearer ${tokenOf(user)}`, ...(body && { 'content-type': 'application/json' }) },
      ...(body && { method: 'POST', body: JSON.stringify(body) }),
    });
    const { status, headers } = response;
    const json: any = headers.get('content-type')?.includes('json') ? await response.json() : await response.text();
    return { status, headers, json };
  }

  /** Posts a signed webhook, and returns the status. */
  async sendWebhook(url: string, content: object, secret = senderSecret): Promise<number> {
    const body = Buffer.from(JSON.stringify(content));
    const message = { id: randomBytes(8).toString('hex'), timestamp: Math.floor(Date.now() / 1_000), body };
    const headers = { 'content-type': 'application/json', ...signStandard([new StandardSecret(secret)], message) };
    return (await fetch(url, { method: 'POST', headers, body })).status;
  }

  /** Shuts the application down, and waits for the rest of its log. */
  async stop(): Promise<void> {
    this.child.kill('SIGTERM');
    await this.closed;
  }

  async close(): Promise<void> {
    this.child?.kill('SIGKILL');
    await this.closed;
    for (const receiver of Object.values(this.receivers)) receiver.close();
    await this.database.drop();
  }

  private get hasPrefix(): boolean {
    return this.neighbours.includes('a prefix with versions and CORS');
  }
}
