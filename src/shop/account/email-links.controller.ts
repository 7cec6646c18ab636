import {
  Body,
  ConflictException,
  Controller,
  Get,
  NotFoundException,
  Param,
  Post,
  Query,
  Redirect,
  Req,
  Res,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import type { ServerResponse } from 'node:http';
import { DataSource, type EntityManager } from 'typeorm';
import { html, type IncomingRequest } from '../../../libs/pages/src';
import { AddressesService } from '../../addresses/addresses.service';
import { tokenDigest } from '../../links/link-tokens';
import { ErrorPageFilter } from '../../pages/error-page.filter';
import { linkIdPipe, linkToken } from '../../pages/link-parts';
import { HtmlPage, page, resultPage } from '../../pages/page';
import { RecoveryService } from '../../recovery/recovery.service';
import { type FormFields, onceField, requiredOnce, SentForms } from '../sent-forms';
import { ThisMachineGuard } from '../this-machine.guard';
import { Visitors } from './visitor';

/** The account that an email's link was sent to. */
interface Owner {
  readonly accountId: string;
  readonly handle: string;
}

/** Reads the owner and the state of the verification link with the token digest $1. */
const verificationSql = `
SELECT a.id AS "accountId", a.handle, ad.link_expires_at <= now() AS "isExpired",
       EXISTS (SELECT FROM addresses WHERE lower(email) = lower(ad.email) AND verified_at IS NOT NULL) AS "isTaken"
  FROM addresses ad JOIN accounts a ON a.id = ad.account_id WHERE ad.token_digest = $1`;

/** Reads the owner and the state of the recovery $1. */
const undoSql = `
SELECT a.id AS "accountId", a.handle, r.undone_at IS NOT NULL AS "isUndone",
       r.passkey_id IS NOT NULL AND r.used_at > now() - interval '7 days' AS "canUndo"
  FROM recoveries r JOIN accounts a ON a.id = r.account_id WHERE r.id = $1`;

/**
 * The pages that emails link to, and that need a session. The shop's mailbox shows the emails of all accounts, so these
 * pages sign the browser in to the link's account. A real application would ask for a passkey instead.
 *
 * The session commits together with the link's effect, so a link that is used or refused signs no browser in.
 */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(ErrorPageFilter)
@Controller()
export class EmailLinksController {
  constructor(
    private readonly visitors: Visitors,
    private readonly addresses: AddressesService,
    private readonly recoveries: RecoveryService,
    private readonly forms: SentForms,
    private readonly dataSource: DataSource,
  ) {}

  @Get('verify')
  @HtmlPage()
  async showVerification(@Req() request: IncomingRequest, @Query('token') value: unknown): Promise<string> {
    const token = linkToken(value);
    const verified = await this.forms.resultOf<Owner>(['verify', token]);
    if (verified) return resultPage('Your address is verified', `It belongs to the account ${verified.handle}.`);
    const { accountId, handle } = await requireOpenVerification(this.dataSource.manager, token);
    const visitor = await this.visitors.find(request);
    const label = visitor?.session?.accountId === accountId ? 'Verify the address' : `Sign in as ${handle} and verify`;
    return page(
      'Verify your address',
      html`<p>Confirm that this address belongs to the account <b>${handle}</b>.</p>
        <form method="post" action="/verify">
          ${onceField()}<button class="key" name="token" value="${token}">${label}</button>
        </form>`,
    );
  }

  @Post('verify')
  @Redirect('', 303)
  async verify(
    @Req() request: IncomingRequest,
    @Res({ passthrough: true }) response: ServerResponse,
    @Body() form: FormFields = {},
  ): Promise<{ url: string }> {
    const token = linkToken(form['token']);
    const once = requiredOnce(form);
    const current = (await this.visitors.find(request))?.session;
    const { accountId } = await this.forms.once(['verify', token], async (tx) => {
      const owner = await requireOpenVerification(tx, token);
      const isOwner = current?.accountId === owner.accountId;
      await this.addresses.verify(isOwner ? current : await this.visitors.begin(tx, owner.accountId, once), token);
      return owner;
    });
    const session = (await this.visitors.remember(response, once)) ?? current;
    return { url: session?.accountId === accountId ? '/account' : `/verify?token=${token}` };
  }

  @Get('recoveries/:id/undo')
  @HtmlPage()
  async showUndo(@Param('id', linkIdPipe) id: string): Promise<string> {
    const { handle, isUndone } = await requireUndo(this.dataSource.manager, id);
    if (isUndone) return resultPage('The recovery is undone', 'Its passkey was removed, and all other sessions ended.');
    return page(
      'Undo the recovery',
      html`<p>This removes the passkey that the recovery added to <b>${handle}</b>, and ends all other sessions.</p>
        <form method="post">${onceField()}<button class="key">Sign in with the older passkey and undo</button></form>`,
    );
  }

  @Post('recoveries/:id/undo')
  @Redirect('', 303)
  async undo(
    @Param('id', linkIdPipe) id: string,
    @Res({ passthrough: true }) response: ServerResponse,
    @Body() form: FormFields = {},
  ): Promise<{ url: string }> {
    const once = requiredOnce(form);
    await this.forms.once(['undo', id], async (tx) => {
      const { accountId, isUndone } = await requireUndo(tx, id);
      if (!isUndone) await this.recoveries.undo(await this.visitors.begin(tx, accountId, once), id);
    });
    await this.visitors.remember(response, once);
    return { url: `/recoveries/${id}/undo` };
  }
}

/** @throws NotFoundException, ConflictException if the link can't verify its address */
async function requireOpenVerification(manager: EntityManager, token: string): Promise<Owner> {
  const [link] = await manager.query<(Owner & { isExpired: boolean; isTaken: boolean })[]>(verificationSql, [
    tokenDigest(token),
  ]);
  if (!link) throw new NotFoundException('This link was used or replaced by a newer one.');
  const { accountId, handle, isExpired, isTaken } = link;
  if (isTaken) throw new ConflictException(`Another account has verified this address. Give ${handle} another one.`);
  if (isExpired) throw new NotFoundException(`This link has expired. Send a new one from the account ${handle}.`);
  return { accountId, handle };
}

/** @throws NotFoundException unless the recovery was undone, or can be */
async function requireUndo(manager: EntityManager, id: string): Promise<Owner & { readonly isUndone: boolean }> {
  const [recovery] = await manager.query<(Owner & { isUndone: boolean; canUndo: boolean })[]>(undoSql, [id]);
  if (!recovery) throw new NotFoundException('There is no such recovery.');
  if (recovery.isUndone || recovery.canUndo) return recovery;
  throw new NotFoundException("This recovery can't be undone: it is older than seven days, or its passkey is gone.");
}
