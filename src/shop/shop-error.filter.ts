import { type ArgumentsHost, Catch, type ExceptionFilter, HttpException } from '@nestjs/common';
import type { ServerResponse } from 'node:http';
import { html } from '../../libs/pages/src';
import { pageHeaders } from '../pages/page';
import { shopDocument } from './document';

/** Shows a refused request as a page of the shop, which leads back to the part that the visitor was in. */
@Catch(HttpException)
export class ShopErrorFilter implements ExceptionFilter {
  constructor(private readonly wayBack = { href: '/', label: 'Go to the shop' }) {}

  catch(error: HttpException, host: ArgumentsHost): void {
    const title = 'That did not work';
    const content = html`<h1>${title}</h1>
      <p>${error.message}</p>
      <p><a class="button key" href="${this.wayBack.href}">${this.wayBack.label}</a></p>`;
    const response = host.switchToHttp().getResponse<ServerResponse>();
    response.writeHead(error.getStatus(), pageHeaders).end(shopDocument({ title, content }));
  }
}
