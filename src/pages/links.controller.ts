import { Controller, Get, Header, Query } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { requiredText } from '../input/required-text';
import { page } from './page';

const signInNotice =
  '<p>This example application has no pages for signed-in users. Use <a href="/api">the API</a> instead.</p>';

/** The pages that emails link to. GET requests change nothing, since link scanners open every link. */
@ApiExcludeController()
@Controller()
export class LinksController {
  @Get('verify')
  @Header('content-type', 'text/html; charset=utf-8')
  @Header('referrer-policy', 'no-referrer')
  verification(): string {
    return page(
      'Verify your address',
      '<p>Sign in, and send the token of this link to <code>POST /account/addresses/verify</code> in <a href="/api">the API</a>.</p>',
    );
  }

  @Get('recover')
  @Header('content-type', 'text/html; charset=utf-8')
  @Header('referrer-policy', 'no-referrer')
  recovery(@Query('token') token: unknown): string {
    const field = `<input type="hidden" name="token" value="${requiredToken(token)}">`;
    return page(
      'Recover your account',
      '<p>This ends all your sessions.</p>',
      `<form method="post" action="/recoveries/complete">${field}<label>Name of the new passkey <input name="passkey" required></label> <button>Add passkey</button></form>`,
      `<form method="post" action="/recoveries/complete">${field}<button>Remove all passkeys</button></form>`,
    );
  }

  @Get(['inbox', 'inbox/:id', 'recoveries/:id/undo'])
  @Header('content-type', 'text/html; charset=utf-8')
  inbox(): string {
    return page('Sign in', signInNotice);
  }
}

const requiredToken = (value: unknown): string => requiredText('token', value, /^[\w-]{43}$/, 'the token of the link');
