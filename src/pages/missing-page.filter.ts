import { type ArgumentsHost, Catch, NotFoundException } from '@nestjs/common';
import { BaseExceptionFilter } from '@nestjs/core';
import type { IncomingMessage, ServerResponse } from 'node:http';
import { html } from '../../libs/pages/src';
import { page, pageHeaders } from './page';

/** Answers a browser's request for an unknown URL with a page. Clients of the API still get JSON. */
@Catch(NotFoundException)
export class MissingPageFilter extends BaseExceptionFilter {
  override catch(error: NotFoundException, host: ArgumentsHost): void {
    const http = host.switchToHttp();
    const isBrowser = http.getRequest<IncomingMessage>().headers.accept?.includes('text/html');
    // oxlint-disable-next-line promise/valid-params -- the method of a filter, not of a promise
    if (!isBrowser) return super.catch(error, host);
    const content = html`<p>Check the address, or go to <a href="/">the first page</a>.</p>`;
    http.getResponse<ServerResponse>().writeHead(404, pageHeaders).end(page('There is no such page', content));
  }
}
