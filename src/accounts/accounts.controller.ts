import { BadRequestException, Body, Controller, Get, Post } from '@nestjs/common';
import {
  ApiBadRequestResponse,
  ApiBody,
  ApiConflictResponse,
  ApiCreatedResponse,
  ApiOkResponse,
  ApiProperty,
  ApiTags,
} from '@nestjs/swagger';
import { InjectRepository } from '@nestjs/typeorm';
import type { Repository } from 'typeorm';
import { requiredHandle } from '../input/required-handle';
import { requiredEmail } from '../input/required-email';
import { Account } from './account.entity';
import { AccountsService } from './accounts.service';

class NewAccount {
  @ApiProperty({ example: 'ada', description: '1 to 40 of a-z, 0-9, _ and -' })
  handle: string;

  @ApiProperty({ required: false, example: 'ada@example.com', description: 'A link is sent to it' })
  email?: string;
}

class NewAccounts {
  @ApiProperty({ example: ['ada', 'grace'], description: '1 to 1000 handles' })
  handles: string[];
}

@ApiTags('accounts')
@Controller('accounts')
export class AccountsController {
  constructor(
    private readonly accounts: AccountsService,
    @InjectRepository(Account) private readonly repository: Repository<Account>,
  ) {}

  @Post()
  @ApiBody({ type: NewAccount })
  @ApiCreatedResponse({
    type: Account,
    description: 'The account was created. All registered partners will be notified.',
  })
  @ApiBadRequestResponse({ description: 'The handle is missing or malformed, or the email address is invalid.' })
  @ApiConflictResponse({ description: 'The handle is taken.' })
  async create(@Body() body: unknown): Promise<Account> {
    const input = (body ?? {}) as Partial<NewAccount>;
    const handle = requiredHandle(input.handle);
    const email = input.email === undefined ? undefined : requiredEmail('email', input.email);
    const [account] = await this.accounts.create([{ handle, email }]);
    return account!;
  }

  @Post('import')
  @ApiBody({ type: NewAccounts })
  @ApiCreatedResponse({ type: [Account], description: 'All accounts were created, in one transaction.' })
  @ApiBadRequestResponse({ description: 'The list is missing, or a handle is malformed.' })
  @ApiConflictResponse({ description: 'A handle is taken. No account was created.' })
  async import(@Body() body: unknown): Promise<Account[]> {
    const handles: unknown = (body as Partial<NewAccounts> | undefined)?.handles;
    if (!Array.isArray(handles) || handles.length < 1 || handles.length > 1_000) {
      throw new BadRequestException('handles must be a list of 1 to 1000 handles.');
    }
    return this.accounts.create(handles.map((handle) => ({ handle: requiredHandle(handle) })));
  }

  @Get()
  @ApiOkResponse({ type: [Account], description: 'The newest 100.' })
  list(): Promise<Account[]> {
    return this.repository.find({ order: { createdAt: 'DESC' }, take: 100 });
  }
}
