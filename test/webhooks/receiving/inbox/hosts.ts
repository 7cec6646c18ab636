import { once } from 'node:events';
import { createServer, type IncomingMessage, type OutgoingHttpHeaders, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import type { INestApplication } from '@nestjs/common';
import { send } from './support';

export const express = require('express');

/**
 * Posts to a path, and returns the status.
 *
 * @param staysOpen never ends the request, if the host streams it
 */
export type Post = (path: string, body: Buffer, headers: OutgoingHttpHeaders, staysOpen?: boolean) => Promise<number>;
export type Host = (app: INestApplication) => Post;

export const node: Host = (app) => async (path, body, headers, staysOpen) => {
  const options = staysOpen ? { before: new Promise(() => undefined) } : {};
  return (await send(`${await app.getUrl()}${path}`, body, headers, options)).status;
};

/** A server that gets each request before the application. */
const inFront =
  (listenerFor: (inner: RequestListener) => RequestListener): Host =>
  (app) =>
  async (path, body, headers) => {
    const server = createServer(listenerFor((...given) => app.getHttpServer().emit('request', ...given)));
    await once(server.listen(0, '127.0.0.1').unref(), 'listening');
    const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
    return (await send(url, body, headers).finally(() => server.close().closeAllConnections())).status;
  };

export const behindParser = (parser: unknown): Host => inFront((inner) => express().use(parser, inner));

/** A host that reads the body, and leaves something on the request. */
export const reading = (leave: (request: IncomingMessage, body: Buffer) => unknown): Host =>
  inFront((inner) => (request, response) => {
    void buffer(request).then((body) => (leave(request, body), inner(request, response)));
  });

/**
 * Models the helpers of `@vercel/node`: `body` is a getter that can throw, and only `read`, `data` and `end` reach a
 * second stream.
 */
export const likeVercel: Host = reading((request, body) => {
  const again = Readable.from([body], { objectMode: false });
  const on = (name: string, listener: () => void) =>
    Readable.prototype.on.call(['data', 'end'].includes(name) ? again : request, name, listener);
  Object.assign(request, { on, addListener: on, read: () => again.read() });
  let assigned: unknown;
  Object.defineProperty(request, 'body', {
    get: () => assigned ?? JSON.parse(String(body) || '{}'),
    set(value) {
      assigned = value;
    },
  });
});

/** An adapter for AWS Lambda, called with an event of API Gateway in one of its two formats. */
export const lambda =
  (adapter: (instance: any) => (event: object, context: object) => Promise<any>, version: '1.0' | '2.0'): Host =>
  (app) =>
  async (path, body, headers) => {
    const source = { method: 'POST', path, sourceIp: '127.0.0.1' };
    const lists = Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, [value]]));
    const event =
      version === '2.0'
        ? { rawPath: path, rawQueryString: '', requestContext: { http: source } }
        : { path, httpMethod: 'POST', multiValueHeaders: lists, requestContext: { stage: 'a', identity: source } };
    const content = { headers, body: body.toString('base64'), isBase64Encoded: true };
    return (await adapter(app.getHttpAdapter().getInstance())({ version, ...event, ...content }, {})).statusCode;
  };
