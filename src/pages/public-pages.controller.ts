import { Body, Controller, Get, Header, HttpCode, NotFoundException, Post, Query, UseFilters } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { html } from '../../libs/pages/src';
import { requiredPasskeyName } from '../input/required-passkey-name';
import { type RecoveryLink, RecoveryService } from '../recovery/recovery.service';
import { ErrorPageFilter } from './error-page.filter';
import { linkToken } from './link-parts';
import { HtmlPage, page, resultPage } from './page';
import { script } from './script.generated';
import { style } from './page.style';

/** The pages that need no session. GET requests change nothing, since link scanners open every link of an email. */
@ApiExcludeController()
@UseFilters(ErrorPageFilter)
@Controller()
export class PublicPagesController {
  constructor(private readonly recoveries: RecoveryService) {}

  @Get('recover')
  @HtmlPage()
  async showRecovery(@Query('token') value: unknown): Promise<string> {
    const token = linkToken(value);
    const link = await this.recoveries.findLink(token);
    if (link.state !== 'open') throw closedLink(link);
    const tokenField = html`<input type="hidden" name="token" value="${token}" />`;
    return page(
      'Recover your account',
      html`<p>Both choices end all your sessions, and send a notice to each of your verified addresses.</p>
        <form class="narrow stack" method="post" action="/recover">
          ${tokenField}
          <label class="field">Name of the new passkey <input name="passkey" value="Phone" maxlength="80" pattern=".*\\S.*" required /></label>
          <div class="buttons">
            <button class="key">Add the passkey</button>
            <button class="danger" form="secure">Remove all passkeys</button>
          </div>
        </form>
        <form id="secure" method="post" action="/recover">${tokenField}</form>`,
    );
  }

  @Post('recover')
  @HttpCode(200)
  @HtmlPage()
  async recover(@Body() form: { token?: unknown; passkey?: unknown } = {}): Promise<string> {
    const passkey = form.passkey === undefined ? undefined : requiredPasskeyName('passkey', form.passkey);
    const token = linkToken(form.token);
    await this.recoveries.complete(token, passkey).catch(async (error: unknown) => {
      if (!(error instanceof NotFoundException)) throw error;
      // A form that is sent twice gets the answer of the first time.
      const link = await this.recoveries.findLink(token);
      if (link.state !== 'used' || link.passkey !== passkey) throw closedLink(link);
    });
    return passkey === undefined
      ? resultPage('Your account is secured', 'All passkeys were removed, and all sessions have ended.')
      : resultPage('Your account is recovered', `The passkey “${passkey}” was added, and all sessions have ended.`);
  }

  @Get('page.css')
  @Header('content-type', 'text/css; charset=utf-8')
  style(): string {
    return style;
  }

  @Get('page.js')
  @Header('content-type', 'text/javascript; charset=utf-8')
  script(): string {
    return script;
  }
}

/** Returns the error that says why a recovery link can't be used. */
function closedLink(link: RecoveryLink): NotFoundException {
  if (link.state === 'undone') return new NotFoundException('This link was used, and its recovery was undone.');
  if (link.state !== 'used') {
    return new NotFoundException('This link is unknown, was cancelled or has expired. Start another recovery.');
  }
  const effect = link.passkey === undefined ? 'remove all passkeys' : 'add a passkey';
  return new NotFoundException(`This link was already used to ${effect}. It works only once.`);
}
