import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from '../free-port';

/**
 * The simulated partners. The demo notifies them on a channel of the application, and the shop sends them logout
 * tokens.
 */
export const partnerNames = ['Acme', 'Initech', 'Globex', 'Hooli', 'Stark'] as const;

/** The partners' server uses this port if it is free, because the URLs of partners are stored with their messages. */
const preferredPort = 4_100;

export type PartnerName = (typeof partnerNames)[number];

export interface Answer {
  readonly status: number;
  readonly headers?: Record<string, string>;
}

/** A request as a partner received it. */
export interface PartnerRequest {
  readonly partner: PartnerName;
  /** The same on every attempt of a delivery. */
  readonly deliveryId: string;
  readonly body: Readonly<Record<string, unknown>>;
  readonly userAgent: string;
}

/** How a partner answers. Without an answer, the request stays open until the sender gives up. */
export type Behaviour = (arrival: PartnerRequest) => Answer | undefined | Promise<Answer | undefined>;

type AnswerListener = (arrival: PartnerRequest, status: number) => Promise<void> | void;

const ok: Answer = { status: 200 };
const unavailable: Answer = { status: 503 };

/**
 * Creates the default behaviour of each partner. Globex fails every fourth request, and Stark accepts 40 requests in
 * two seconds.
 */
const createDefaultBehaviours = (): Record<PartnerName, Behaviour> => {
  let globexRequests = 0;
  let starkWindow = 0;
  let starkRequests = 0;
  return {
    Acme: () => ok,
    Initech: async () => {
      await sleep(1_000 + Math.random() * 1_000);
      return ok;
    },
    Globex: () => {
      globexRequests += 1;
      return globexRequests % 4 === 0 ? { status: 500 } : ok;
    },
    Hooli: () => ok,
    Stark: () => {
      const currentWindow = Math.floor(Date.now() / 2_000);
      if (currentWindow !== starkWindow) {
        starkWindow = currentWindow;
        starkRequests = 0;
      }
      starkRequests += 1;
      return starkRequests > 40 ? { status: 429, headers: { 'retry-after': '2' } } : ok;
    },
  };
};

/** The partners: one HTTP server on this machine, with a path for each. */
export class PartnerServers {
  private readonly down = new Set<PartnerName>();
  private readonly defaultBehaviours = createDefaultBehaviours();
  private readonly overrides = new Map<PartnerName, Behaviour>();
  private readonly listeners: AnswerListener[] = [];

  private constructor(private readonly server: Server) {}

  static async start(): Promise<PartnerServers> {
    const server = createServer();
    const servers = new PartnerServers(server);
    server.on('request', (request: IncomingMessage, response: ServerResponse) => {
      // The sender may have been killed or timed out.
      response.on('error', () => undefined);
      servers.handle(request, response).catch(() => response.destroy());
    });
    server.listen(await freePort(preferredPort), '127.0.0.1');
    await once(server, 'listening');
    return servers;
  }

  urlOf(partner: PartnerName): string {
    return `http://127.0.0.1:${(this.server.address() as AddressInfo).port}/${partner}`;
  }

  /** A partner that is down answers 503. */
  setDown(partner: PartnerName, down: boolean): void {
    if (down) this.down.add(partner);
    else this.down.delete(partner);
  }

  /** Replaces how a partner answers; undefined restores its default behaviour. */
  setBehaviour(partner: PartnerName, behaviour: Behaviour | undefined): void {
    if (behaviour) this.overrides.set(partner, behaviour);
    else this.overrides.delete(partner);
  }

  /** Calls the listener for each request, just before the answer. */
  onAnswer(listener: AnswerListener): void {
    this.listeners.push(listener);
  }

  close(): void {
    this.server.close();
    this.server.closeAllConnections();
  }

  private async handle(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const partner = partnerNames.find((name) => request.url === `/${name}`);
    if (!partner) return void response.writeHead(404).end();
    const { headers } = request;
    const content = await text(request);
    const arrival: PartnerRequest = {
      partner,
      deliveryId: String(headers['delivery-id']),
      body: parseBody(headers['content-type'], content),
      userAgent: headers['user-agent'] ?? '',
    };
    const behaviour = this.overrides.get(partner) ?? this.defaultBehaviours[partner];
    const answer = this.down.has(partner) ? unavailable : await behaviour(arrival);
    if (!answer) return;
    for (const listener of this.listeners) await listener(arrival, answer.status);
    response.writeHead(answer.status, answer.headers).end();
  }
}

/** Parses a JSON body, or else a form, which is how logout tokens arrive. */
const parseBody = (contentType: string | undefined, content: string): PartnerRequest['body'] =>
  contentType === 'application/json'
    ? (JSON.parse(content) as PartnerRequest['body'])
    : Object.fromEntries(new URLSearchParams(content));
