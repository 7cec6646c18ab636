import { Controller, Get, Header, NotFoundException, Param, ParseIntPipe, UseGuards } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { mailPage } from './mail-page';
import { Mailbox } from './mailbox';
import { ThisMachineGuard } from './this-machine.guard';

/** Shows the emails that customers received. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@Controller('shop/mail')
export class MailboxController {
  constructor(private readonly mailbox: Mailbox) {}

  @Get()
  @Header('content-type', 'text/html; charset=utf-8')
  async list(): Promise<string> {
    return mailPage(await this.mailbox.latest(50));
  }

  /** Serves an email as a separate page, on which no scripts can run. */
  @Get(':number')
  @Header('content-type', 'text/html; charset=utf-8')
  @Header(
    'content-security-policy',
    "default-src 'none'; style-src 'unsafe-inline'; sandbox allow-popups allow-top-navigation-by-user-activation",
  )
  async show(@Param('number', ParseIntPipe) number: number): Promise<string> {
    const mail = await this.mailbox.find(number);
    if (!mail) throw new NotFoundException('This email is no longer kept. The mailbox has only the newest ones.');
    return mail.html;
  }
}
