import { Controller, Get, NotFoundException, Param, Query, Res, UseFilters, UseGuards } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { ServerResponse } from 'node:http';
import { HtmlPage } from '../pages/page';
import { formNumber, formText } from './form-values';
import { mailPage } from './mail-page';
import { Mailbox } from './mailbox';
import { ShopErrorFilter } from './shop-error.filter';
import { ThisMachineGuard } from './this-machine.guard';

const emailPolicy =
  "default-src 'none'; style-src 'unsafe-inline'; sandbox allow-popups allow-top-navigation-by-user-activation";

/** Shows the emails that customers received. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(new ShopErrorFilter({ href: '/shop/mail', label: 'Go to the mailbox' }))
@Controller('shop/mail')
export class MailboxController {
  constructor(private readonly mailbox: Mailbox) {}

  @Get()
  @HtmlPage()
  async list(@Query('q') query: unknown, @Query('before') before: unknown): Promise<string> {
    const search = formText(query);
    return mailPage(search, await this.mailbox.search(search, formNumber(before)));
  }

  /** Serves an email as a separate page, on which no scripts can run. */
  @Get(':number')
  @HtmlPage()
  async show(@Param('number') value: string, @Res({ passthrough: true }) response: ServerResponse): Promise<string> {
    const number = formNumber(value);
    const html = number === undefined ? undefined : await this.mailbox.read(number);
    if (html === undefined) throw new NotFoundException('There is no such email. The mailbox keeps them for a week.');
    // Only now, because the page of an error needs its style sheet.
    response.setHeader('content-security-policy', emailPolicy);
    return html;
  }
}
