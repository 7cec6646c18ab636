import {
  BadRequestException,
  Body,
  Controller,
  Delete,
  HttpCode,
  Param,
  ParseUUIDPipe,
  Post,
  UseGuards,
} from '@nestjs/common';
import {
  ApiBadRequestResponse,
  ApiBody,
  ApiConflictResponse,
  ApiNoContentResponse,
  ApiNotFoundResponse,
  ApiProperty,
  ApiTags,
} from '@nestjs/swagger';
import { requiredHandle } from '../input/required-handle';
import { requiredEmail } from '../input/required-email';
import { requiredText } from '../input/required-text';
import { ProgramGuard } from '../operators/program.guard';
import { AccountsAdminService } from './accounts-admin.service';

/** An account to migrate from another system. */
class MovedAccount {
  @ApiProperty({ example: 'ada', description: '1 to 40 of a-z, 0-9, _ and -' })
  handle: string;

  @ApiProperty({ example: 'ada@example.com', description: 'Verified where it comes from' })
  email: string;
}

class MovedAccounts {
  @ApiProperty({ type: [MovedAccount], description: '1 to 1000' })
  accounts: MovedAccount[];
}

class Alert {
  @ApiProperty({ example: 'The client can’t be reached', description: 'One line of 1 to 150 characters' })
  subject: string;

  @ApiProperty({ description: '1 to 2,000 characters' })
  text: string;
}

/** Lets operators migrate, disable, delete and alert accounts. */
@ApiTags('accounts, for operators')
@UseGuards(ProgramGuard)
@Controller('admin/accounts')
export class AccountsAdminController {
  constructor(private readonly accounts: AccountsAdminService) {}

  @Post('move')
  @HttpCode(204)
  @ApiBody({ type: MovedAccounts })
  @ApiNoContentResponse({ description: 'The accounts were created with their addresses.' })
  @ApiBadRequestResponse({ description: 'A handle or an address is malformed.' })
  @ApiConflictResponse({ description: 'A handle or an address is taken. No account was created.' })
  async move(@Body() body: unknown): Promise<void> {
    const entries: unknown = (body as Partial<MovedAccounts> | undefined)?.accounts;
    if (!Array.isArray(entries) || entries.length < 1 || entries.length > 1_000) {
      throw new BadRequestException('accounts must be a list of 1 to 1000 accounts.');
    }
    const accounts = (entries as Partial<MovedAccount>[]).map((entry) => ({
      handle: requiredHandle(entry?.handle),
      email: requiredEmail('email', entry?.email),
    }));
    await this.accounts.migrate(accounts);
  }

  @Post(':id/disable')
  @HttpCode(204)
  @ApiNoContentResponse({ description: 'The account is disabled and its sessions have ended.' })
  @ApiNotFoundResponse({ description: 'There is no such account.' })
  disable(@Param('id', ParseUUIDPipe) id: string): Promise<void> {
    return this.accounts.disable(id);
  }

  @Post(':id/enable')
  @HttpCode(204)
  @ApiNoContentResponse()
  @ApiNotFoundResponse({ description: 'There is no such account.' })
  enable(@Param('id', ParseUUIDPipe) id: string): Promise<void> {
    return this.accounts.enable(id);
  }

  @Delete(':id')
  @HttpCode(204)
  @ApiNoContentResponse({ description: 'The account and all its data were deleted.' })
  @ApiNotFoundResponse({ description: 'There is no such account.' })
  purge(@Param('id', ParseUUIDPipe) id: string): Promise<void> {
    return this.accounts.purge(id);
  }

  @Post(':id/alerts')
  @HttpCode(204)
  @ApiBody({ type: Alert })
  @ApiNoContentResponse({ description: 'The alert is in the inbox and will be sent to the primary address.' })
  @ApiNotFoundResponse({ description: 'There is no such account.' })
  alert(@Param('id', ParseUUIDPipe) id: string, @Body() body: unknown): Promise<void> {
    const input = body as Partial<Alert> | undefined;
    const subject = requiredText(
      'subject',
      input?.subject,
      /^[^\p{Cc}\p{Cs}\u2028\u2029]{1,150}$/u,
      'one line of 1 to 150 characters',
    );
    const text = requiredText('text', input?.text, /^(?:[^\p{Cc}\p{Cs}]|[\n\t]){1,2000}$/u, '1 to 2,000 characters');
    return this.accounts.alert(id, { subject, text });
  }
}
