import { Controller, Get, NotFoundException, Param, Req, UseFilters, UseGuards } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { DataSource } from 'typeorm';
import { card, html, type Html, type IncomingRequest } from '../../../libs/pages/src';
import { type InboxEntry, InboxService } from '../../notifications/inbox.service';
import { ErrorPageFilter } from '../../pages/error-page.filter';
import { linkIdPipe } from '../../pages/link-parts';
import { HtmlPage, page, resultPage } from '../../pages/page';
import { ThisMachineGuard } from '../this-machine.guard';
import { Visitors } from './visitor';

/** Shows the inbox of the signed-in account, and the single notifications that emails link to. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(ErrorPageFilter)
@Controller('inbox')
export class InboxPageController {
  constructor(
    private readonly visitors: Visitors,
    private readonly inbox: InboxService,
    private readonly dataSource: DataSource,
  ) {}

  @Get()
  @HtmlPage()
  async showInbox(@Req() request: IncomingRequest): Promise<string> {
    const visitor = await this.visitors.find(request);
    if (!visitor) return resultPage('Your inbox', 'Create an account first.');
    if (!visitor.session) return resultPage('Your inbox', 'You are signed out. Sign in again to read it.');
    return inboxPage(visitor.handle, await this.inbox.list(visitor.accountId));
  }

  /** Needs no session, because it shows only the text of the email that has the link. */
  @Get(':id')
  @HtmlPage()
  async showNotification(@Param('id', linkIdPipe) id: string): Promise<string> {
    const [owner] = await this.dataSource.query<{ id: string; handle: string }[]>(
      'SELECT a.id, a.handle FROM notifications n JOIN accounts a ON a.id = n.account_id WHERE n.id = $1',
      [id],
    );
    if (!owner) throw new NotFoundException('There is no such notification.');
    return inboxPage(owner.handle, [await this.inbox.show(owner.id, id)]);
  }
}

const inboxPage = (handle: string, entries: readonly InboxEntry[]): string =>
  page(
    `The inbox of ${handle}`,
    html`${entries.length === 0 ? html`<p class="dim">It is empty.</p>` : entries.map(renderEntry)}
      <p><a class="button" href="/account">Go to your account</a></p>`,
  );

const renderEntry = ({ subject, text, createdAt }: InboxEntry): Html =>
  html`<div class="narrow">
    ${card(
      { title: subject, beside: html`<small class="dim">${createdAt.toLocaleString('en-GB')}</small>` },
      html`<p class="prose">${text}</p>`,
    )}
  </div>`;
