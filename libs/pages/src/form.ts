import { BadRequestException, PayloadTooLargeException, UnsupportedMediaTypeException } from '@nestjs/common';
import type { HttpAdapterHost } from '@nestjs/core';
import type { Readable } from 'node:stream';
import type { IncomingRequest } from './request';

const formContentType = 'application/x-www-form-urlencoded';

/** The maximum size of a form's body, if we read it ourselves because the application has no parser. */
const maxFormBytes = 200_000;

/**
 * Returns the fields of a submitted form. Repeated fields keep all their values. It reads the body itself if the
 * application doesn't parse forms.
 *
 * @throws BadRequestException, PayloadTooLargeException
 */
export async function readForm(request: IncomingRequest): Promise<URLSearchParams> {
  const { body } = request;
  if (body === undefined || Buffer.isBuffer(body)) {
    return new URLSearchParams((body ?? (await readRawBody(request))).toString());
  }
  const form = new URLSearchParams();
  for (const [name, value] of Object.entries(Object(body) as Record<string, unknown>)) {
    for (const item of Array.isArray(value) ? (value as unknown[]) : [value]) {
      // Parsers make an object of `channel[x]=mail`. Without this condition, an action would affect too much.
      if (typeof item !== 'string') throw new BadRequestException(`The field ${name} must be text. Nothing was done.`);
      form.append(name, item);
    }
  }
  return form;
}

/** Reads the unparsed body of a request from its stream, up to the size limit for forms. */
async function readRawBody(request: IncomingRequest): Promise<Buffer> {
  // Fastify wraps Node's request; Express extends it.
  const stream = (request as { raw?: Readable }).raw ?? (request as unknown as Readable);
  const parts: Buffer[] = [];
  let size = 0;
  if (stream.readable) {
    for await (const part of stream as AsyncIterable<Buffer>) {
      size += part.length;
      if (size > maxFormBytes) throw new PayloadTooLargeException();
      parts.push(part);
    }
  }
  return Buffer.concat(parts);
}

/** The part of the Fastify instance that manages body parsers. Fastify is optional, so its types can't be imported. */
interface FastifyLike {
  hasContentTypeParser(type: string): boolean;
  addContentTypeParser(
    type: string,
    parse: (request: { url: string }, payload: unknown, done: (error: Error | null) => void) => void,
  ): void;
}

/**
 * Lets forms reach the pages below `path`. Fastify rejects them if the application has no parser for them. Other routes
 * still answer 415. Call it in `onModuleInit`.
 */
export function acceptForms({ httpAdapter }: HttpAdapterHost, path: string): void {
  if (httpAdapter?.getType() !== 'fastify') return;
  const fastify: FastifyLike = httpAdapter.getInstance();
  if (fastify.hasContentTypeParser(formContentType)) return;
  fastify.addContentTypeParser(formContentType, ({ url }, _payload, done) =>
    done(url.includes(`/${path}/`) ? null : new UnsupportedMediaTypeException()),
  );
}
