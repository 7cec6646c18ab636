import { BadRequestException, Body, ConflictException, Controller, Get, Post } from '@nestjs/common';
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
import { OutboundHttp } from 'nest-deliveries/outbound-http';
import type { Repository } from 'typeorm';
import { violates } from '../database';
import { requiredText } from '../input/required-text';
import { Partner } from './partner.entity';

class NewPartner {
  @ApiProperty({ example: 'Acme', description: '1 to 80 characters' })
  name: string;

  @ApiProperty({
    example: 'https://acme.example/hooks/accounts',
    description: 'URL that is called for each new account',
  })
  endpoint: string;
}

@ApiTags('partners')
@Controller('partners')
export class PartnersController {
  constructor(
    private readonly http: OutboundHttp,
    @InjectRepository(Partner) private readonly repository: Repository<Partner>,
  ) {}

  @Post()
  @ApiBody({ type: NewPartner })
  @ApiCreatedResponse({ type: Partner, description: 'The partner will be notified of every new account.' })
  @ApiBadRequestResponse({ description: 'The name is malformed, or the endpoint is not allowed.' })
  @ApiConflictResponse({ description: 'The name is taken.' })
  async register(@Body() body: unknown): Promise<Partner> {
    const input = body as Partial<NewPartner> | undefined;
    const name = requiredText('name', input?.name, /^[^\p{Cc}\p{Cs}]{1,80}$/u, '1 to 80 characters');
    const endpoint = this.requiredEndpoint(input?.endpoint);
    try {
      return await this.repository.save(this.repository.create({ name, endpoint }));
    } catch (error) {
      if (!violates(error, 'partners_name_taken')) throw error;
      throw new ConflictException('A partner with this name already exists.');
    }
  }

  @Get()
  @ApiOkResponse({ type: [Partner], description: 'The newest 100.' })
  list(): Promise<Partner[]> {
    return this.repository.find({ order: { createdAt: 'DESC' }, take: 100 });
  }

  /**
   * Validates a partner's URL as far as possible without DNS. Each request checks the URL again, together with its
   * addresses.
   */
  private requiredEndpoint(value: unknown): string {
    const url = requiredText('endpoint', value, /^https:\/\/./, 'a URL that begins with https://');
    const verdict = this.http.checkDestination(url);
    if (verdict.allowed) return url;
    throw new BadRequestException(`endpoint must be a public HTTPS address; this one is refused: ${verdict.reason}.`);
  }
}
