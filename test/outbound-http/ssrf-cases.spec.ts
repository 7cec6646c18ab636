import { readFileSync } from 'node:fs';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { createServer, type Server } from 'node:net';
import { join } from 'node:path';
import {
  checkDestination,
  OutboundHttp,
  type OutboundResult,
  outcomeOf,
  type Profile,
  scriptedResolver,
} from 'nest-deliveries/outbound-http';
import { classifyAddress } from '../../libs/outbound-http/src/address-policy/classify-address';
import { readDestination } from '../../libs/outbound-http/src/address-policy/read-destination';
import { resolveDestination } from '../../libs/outbound-http/src/resolve';
import { listenEverywhere } from '../support/servers/listen';

interface Case {
  input: string;
  kind: 'ip' | 'url';
  allowed: boolean;
  strict: boolean;
  why: string;
  needs_dns?: boolean;
  dns?: string[];
  dns_sequence?: string[][];
}

function isCases(value: unknown): value is { cases: Case[] } {
  return typeof value === 'object' && value !== null && 'cases' in value && Array.isArray(value.cases);
}

function readCases(): Case[] {
  const parsed: unknown = JSON.parse(readFileSync(join(__dirname, 'cases', 'ssrf.json'), 'utf8'));
  if (!isCases(parsed)) {
    throw new Error('the file of cases has an unexpected structure');
  }
  return parsed.cases;
}

const cases = readCases();
const profiles: Profile[] = ['registry', 'strict'];
const expected = (row: Case, profile: Profile): boolean => (profile === 'registry' ? row.allowed : row.strict);

describe.each(profiles)('all SSRF cases, profile %s', (profile) => {
  it('has cases to check', () => {
    expect(cases.length).toBeGreaterThan(350);
  });

  it('are classified as expected', async () => {
    const wrong: string[] = [];
    for (const row of cases) {
      const allowed =
        row.kind === 'ip' ? classifyAddress(row.input, { profile }).allowed : await judgeUrl(row, profile);
      if (allowed !== expected(row, profile)) {
        wrong.push(`${JSON.stringify(row.input)} (${row.why}) was ${allowed ? 'allowed' : 'refused'}`);
      }
    }
    expect(wrong).toEqual([]);
  });

  /** Every address that the name resolves to must be allowed, because an attempt may use any of them. */
  async function judgeUrl(row: Case, by: Profile): Promise<boolean> {
    const rules = { profile: by, deny: [], allow: [], testMode: false };
    const verdict = readDestination(row.input, rules);
    expect(checkDestination(row.input, { profile: by }).allowed).toBe(verdict.allowed);
    if (!verdict.allowed || !row.needs_dns) {
      return verdict.allowed;
    }
    for (const answer of row.dns_sequence ?? [row.dns ?? []]) {
      const resolver = scriptedResolver({ [verdict.destination.hostname]: answer });
      if ((await resolveDestination(verdict.destination, rules, resolver)).type !== 'resolved') {
        return false;
      }
    }
    return true;
  }
});

describe('refused destinations are never connected to', () => {
  let canary: Server;
  let port: number;
  let accepted = 0;
  let dialled = 0;
  const onSocket = (): void => {
    dialled++;
  };

  beforeAll(async () => {
    canary = createServer((socket) => {
      accepted++;
      socket.destroy();
    });
    // Listens on all local addresses of both families, so that a request counts however its URL is interpreted.
    port = await listenEverywhere(canary);
    subscribe('net.client.socket', onSocket);
  });

  afterAll(() => {
    unsubscribe('net.client.socket', onSocket);
    canary.close();
  });

  it.each(profiles)('with profile %s, by address or by name', async (profile) => {
    const allowedAnyway: string[] = [];
    for (const row of cases.filter((candidate) => !expected(candidate, profile))) {
      for (const url of urlsOf(row)) {
        const result = await attempt(url, row, profile);
        const quiet =
          result.type === 'refused' || (result.type === 'unreachable' && result.kind === 'dns:no-addresses');
        if (!quiet) {
          allowedAnyway.push(`${url}: ${JSON.stringify(result)}`);
        }
        expect(outcomeOf(result).type).toBe(result.type === 'refused' ? 'failed' : 'retry');
      }
    }
    expect(allowedAnyway).toEqual([]);
    // Sockets that this process tried to open on any port, and connections that arrived.
    expect(dialled).toBe(0);
    expect(accepted).toBe(0);
  });

  it('and the canary counts connections that do reach it', async () => {
    const http = new OutboundHttp({ testMode: true });
    const result = await http.post(`http://127.0.0.1:${port}/`);
    expect(result).toEqual({ type: 'unreachable', kind: 'connection-closed' });
    expect(dialled).toBe(1);
    expect(accepted).toBe(1);
    http.close();
  });

  async function attempt(url: string, row: Case, profile: Profile): Promise<OutboundResult> {
    // If the answers change, the last one is the address that must not be reached.
    const answers = row.dns_sequence?.at(-1) ?? row.dns ?? [row.input];
    const http = new OutboundHttp({ resolver: async () => answers, profile });
    return await http.post(url, { body: 'x' });
  }

  /**
   * The original URL and the same with the canary's port; for IP addresses, both as a literal and as the result of a
   * DNS query.
   */
  function urlsOf(row: Case): string[] {
    if (row.kind === 'ip') {
      const host = row.input.includes(':') ? `[${row.input}]` : row.input;
      return [`https://${host}/`, `https://${host}:${port}/`, `https://name.example.test:${port}/`];
    }
    const withPort = row.input.replace(/^(https:\/\/(?:\[[^\]]*\]|[^/:?#@\\]+))(?=[/?#\\]|$)/i, `$1:${port}`);
    return withPort === row.input ? [row.input] : [row.input, withPort];
  }
});
