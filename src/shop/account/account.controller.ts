import {
  Body,
  ConflictException,
  Controller,
  Get,
  Header,
  HttpException,
  Post,
  Redirect,
  Req,
  Res,
  UnauthorizedException,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { type EmailAddress, emailAddress, EmailQueue } from 'nest-deliveries/email';
import { randomInt } from 'node:crypto';
import type { ServerResponse } from 'node:http';
import type { EntityManager } from 'typeorm';
import { v5 as uuidv5 } from 'uuid';
import type { IncomingRequest } from '../../../libs/pages/src';
import { AccountsService } from '../../accounts/accounts.service';
import { AddressesService } from '../../addresses/addresses.service';
import { AnnouncementsService } from '../../announcements/announcements.service';
import { requiredEmail } from '../../input/required-email';
import { requiredHandle } from '../../input/required-handle';
import { InboxService } from '../../notifications/inbox.service';
import { ErrorPageFilter } from '../../pages/error-page.filter';
import { HtmlPage, pageHeaders } from '../../pages/page';
import { RecoveryService } from '../../recovery/recovery.service';
import type { Session } from '../../sessions/session.guard';
import { formText } from '../form-values';
import { Mailbox } from '../mailbox';
import { type FormFields, requiredOnce, SentForms } from '../sent-forms';
import { ThisMachineGuard } from '../this-machine.guard';
import { accountPage, accountScript, type SignUpForm, signUpPage } from './account-page';
import { LogoutTokens } from './logout-tokens';
import { UnsentEmails } from './unsent-emails';
import { type Visitor, Visitors } from './visitor';

const welcome = {
  subject: 'Welcome to the shop',
  text: 'Your account is ready. Another email has the link that verifies your address.',
  html: '<h1>Welcome to the shop</h1><p>Your account is ready. Another email has the link that verifies your address.</p>',
};

const announcement = {
  subject: 'Maintenance on Sunday',
  text: 'The shop is closed on Sunday from 02:00 to 03:00.\n\nOrders that you have placed are not affected.',
  essential: false,
};

const essentialAnnouncement = {
  subject: 'Our terms change',
  text: 'New terms apply from next month.\n\nYou get this email even if you have unsubscribed from announcements.',
  essential: true,
};

/** Serves the page on which a visitor tries the account service, and handles its buttons. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(ErrorPageFilter)
@Controller('account')
export class AccountController {
  constructor(
    private readonly visitors: Visitors,
    private readonly accounts: AccountsService,
    private readonly addresses: AddressesService,
    private readonly recoveries: RecoveryService,
    private readonly announcements: AnnouncementsService,
    private readonly inbox: InboxService,
    private readonly mailbox: Mailbox,
    private readonly unsentEmails: UnsentEmails,
    private readonly logoutTokens: LogoutTokens,
    private readonly emails: EmailQueue,
    private readonly forms: SentForms,
  ) {}

  @Get()
  @HtmlPage()
  async show(@Req() request: IncomingRequest): Promise<string> {
    const visitor = await this.visitors.find(request);
    if (!visitor) {
      const handle = `visitor-${randomInt(1_000, 10_000)}`;
      return signUpPage({ handle, email: `${handle}@example.com` });
    }
    const { accountId } = visitor;
    return accountPage(visitor, {
      mails: await this.mailbox.about(accountId),
      unsent: await this.unsentEmails.about(accountId),
      tokens: await this.logoutTokens.about(accountId),
    });
  }

  @Post()
  async signUp(
    @Req() request: IncomingRequest,
    @Res() response: ServerResponse,
    @Body() fields: FormFields = {},
  ): Promise<void> {
    const form = { handle: formText(fields['handle']).toLowerCase(), email: formText(fields['email']) };
    try {
      const once = requiredOnce(fields);
      const visitor = await this.visitors.find(request);
      const isCreated = visitor?.handle === form.handle && visitor.address?.email === form.email;
      if (!isCreated) {
        // With other values, as after the browser's back button, the same page asks for another account.
        const signUpKey = `${once} ${form.handle}`;
        await this.forms.once(['sign-up', signUpKey, form.email], async (tx) => {
          await this.visitors.begin(tx, await this.createAccount(tx, form), signUpKey);
        });
        await this.visitors.remember(response, signUpKey);
      }
      response.writeHead(303, { location: '/account' }).end();
    } catch (error) {
      if (!(error instanceof HttpException)) throw error;
      const message = error instanceof ConflictException ? `The handle ${form.handle} is taken.` : error.message;
      response.writeHead(error.getStatus(), pageHeaders).end(signUpPage(form, message));
    }
  }

  /** Replaces the unverified address with itself, which sends a new link. */
  @Post('verification')
  @Redirect('/account', 303)
  async sendVerification(@Req() request: IncomingRequest, @Body() form: FormFields = {}): Promise<void> {
    const visitor = await this.requireVisitor(request, form);
    const { address } = visitor;
    // If the page showed another address, that was replaced meanwhile, and a newer link was sent then.
    if (!address || address.id !== form['address'] || address.isVerified) return;
    await this.replaceAddress(visitor, address.id, emailAddress(address.email));
  }

  /** Replaces the unverified address with another one. */
  @Post('address')
  @Redirect('/account', 303)
  async changeAddress(@Req() request: IncomingRequest, @Body() form: FormFields = {}): Promise<void> {
    const visitor = await this.requireVisitor(request, form);
    const { address } = visitor;
    const email = requiredEmail('The address', formText(form['email']));
    if (!address || address.email === email) return;
    if (address.email !== form['shown']) {
      throw new ConflictException(`The address was changed to ${address.email} meanwhile, so it stays.`);
    }
    if (address.isVerified) throw new ConflictException(`${address.email} was verified meanwhile, so it stays.`);
    await this.replaceAddress(visitor, address.id, email);
  }

  @Post('recovery')
  @Redirect('/account', 303)
  async sendRecovery(@Req() request: IncomingRequest, @Body() form: FormFields = {}): Promise<void> {
    const { address } = await this.requireVisitor(request, form);
    if (address?.isVerified) await this.recoveries.start(emailAddress(address.email));
  }

  @Post('announcement')
  @Redirect('/account', 303)
  async announce(@Body() form: FormFields = {}): Promise<void> {
    await this.announcements.send({ id: requiredOnce(form), ...announcement }, 'you');
  }

  @Post('essential-announcement')
  @Redirect('/account', 303)
  async announceEssential(@Body() form: FormFields = {}): Promise<void> {
    // Both buttons share a form, and each needs its own id.
    await this.announcements.send({ id: uuidv5('essential', requiredOnce(form)), ...essentialAnnouncement }, 'you');
  }

  @Post('subscription')
  @Redirect('/account', 303)
  async subscribe(@Req() request: IncomingRequest, @Body() form: FormFields = {}): Promise<void> {
    const { accountId } = requireSession(await this.requireVisitor(request, form));
    await this.inbox.setAnnouncementsByEmail(accountId, true);
  }

  @Post('sign-in')
  @Redirect('/account', 303)
  async signIn(
    @Req() request: IncomingRequest,
    @Res({ passthrough: true }) response: ServerResponse,
    @Body() form: FormFields = {},
  ): Promise<void> {
    const { accountId, session } = await this.requireVisitor(request, form);
    if (session) return;
    const once = requiredOnce(form);
    await this.forms.once(['sign-in', once], (tx) => this.visitors.begin(tx, accountId, once));
    await this.visitors.remember(response, once);
  }

  @Post('sign-out')
  @Redirect('/account', 303)
  async signOut(@Req() request: IncomingRequest, @Body() form: FormFields = {}): Promise<void> {
    const { session } = await this.requireVisitor(request, form);
    if (session) await this.visitors.signOut(session);
  }

  @Post('forget')
  @Redirect('/account', 303)
  async forget(
    @Req() request: IncomingRequest,
    @Res({ passthrough: true }) response: ServerResponse,
    @Body() form: FormFields = {},
  ): Promise<void> {
    const visitor = await this.visitors.find(request);
    if (!visitor || visitor.accountId !== form['account']) return;
    if (visitor.session) await this.visitors.signOut(visitor.session);
    this.visitors.forget(response);
  }

  @Get('page.js')
  @Header('content-type', 'text/javascript; charset=utf-8')
  script(): string {
    return accountScript;
  }

  /**
   * Creates an account with a first passkey, which can later undo a recovery, and welcomes its owner.
   *
   * @returns the account's id
   * @throws BadRequestException, ConflictException
   */
  private async createAccount(tx: EntityManager, { handle, email }: SignUpForm): Promise<string> {
    const newAccount = { handle: requiredHandle(handle), email: requiredEmail('email', email) };
    const [account] = await this.accounts.create([newAccount]);
    const { id } = account!;
    await tx.query(`INSERT INTO passkeys (account_id, name) VALUES ($1, 'Laptop')`, [id]);
    // With `about`, the email is in the account's story.
    await this.emails.sendMail({ to: newAccount.email, ...welcome }, { tx, about: id });
    return id;
  }

  /** @throws UnauthorizedException if the session has ended */
  private async replaceAddress(visitor: Visitor, addressId: string, email: EmailAddress): Promise<void> {
    const session = requireSession(visitor);
    await this.forms.once(['address', addressId, email], () => this.addresses.replace(session, addressId, email));
  }

  /**
   * Returns the browser's account, which must be the one that the form's page has shown.
   *
   * @throws UnauthorizedException, ConflictException
   */
  private async requireVisitor(request: IncomingRequest, form: FormFields): Promise<Visitor> {
    const visitor = await this.visitors.find(request);
    if (!visitor) throw new UnauthorizedException('This browser uses no account any more, so nothing was changed.');
    if (visitor.accountId === form['account']) return visitor;
    throw new ConflictException(`This browser now uses the account ${visitor.handle}, so nothing was changed.`);
  }
}

/** @throws UnauthorizedException if the visitor's session has ended */
function requireSession({ session }: Visitor): Session {
  if (!session) throw new UnauthorizedException('Your session has ended. Sign in again.');
  return session;
}
