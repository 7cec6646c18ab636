import {
  Body,
  Controller,
  Get,
  HttpCode,
  NotFoundException,
  Param,
  ParseUUIDPipe,
  Post,
  UseGuards,
} from '@nestjs/common';
import {
  ApiAcceptedResponse,
  ApiBadRequestResponse,
  ApiBody,
  ApiConflictResponse,
  ApiCreatedResponse,
  ApiNotFoundResponse,
  ApiOkResponse,
  ApiProperty,
  ApiTags,
} from '@nestjs/swagger';
import { requiredFlag } from '../input/required-flag';
import { requiredText } from '../input/required-text';
import { ProgramGuard } from '../operators/program.guard';
import { AnnouncementsService, type AnnouncementProgress } from './announcements.service';

class NewAnnouncement {
  @ApiProperty({
    format: 'uuid',
    description:
      'A new UUID for each announcement. A repeated request with the same one returns the first announcement.',
  })
  id: string;

  @ApiProperty({ example: 'Maintenance on Sunday', description: 'One line of 1 to 150 characters' })
  subject: string;

  @ApiProperty({ description: '1 to 10,000 characters; an empty line separates paragraphs' })
  text: string;

  @ApiProperty({ description: 'Also email recipients who have opted out of announcements' })
  essential: boolean;
}

class SentAnnouncement extends NewAnnouncement implements AnnouncementProgress {
  @ApiProperty()
  sentAt: Date;

  @ApiProperty({ format: 'uuid', description: 'Search for it in the dashboard to see the emails' })
  eventId: string;

  @ApiProperty({ description: 'Number of inboxes that contain it' })
  recipients: number;

  @ApiProperty({ description: 'Number of emails: the sum of the following fields' })
  emails: number;

  @ApiProperty({ description: '0 when the announcement is finished' })
  pending: number;

  @ApiProperty()
  sent: number;

  @ApiProperty({ description: 'Obsolete before they were sent' })
  skipped: number;

  @ApiProperty()
  failed: number;

  @ApiProperty()
  cancelled: number;

  @ApiProperty({ description: 'Deleted since, with their account or after the retention period' })
  removed: number;
}

@ApiTags('announcements')
@UseGuards(ProgramGuard)
@Controller('admin/announcements')
export class AnnouncementsController {
  constructor(private readonly announcements: AnnouncementsService) {}

  @Post()
  @ApiBody({ type: NewAnnouncement })
  @ApiCreatedResponse({
    type: SentAnnouncement,
    description: 'The announcement is in all inboxes, and its emails are recorded.',
  })
  @ApiBadRequestResponse({ description: 'A field is missing or too long.' })
  @ApiConflictResponse({ description: 'Another announcement was sent with this id.' })
  async send(@Body() body: unknown): Promise<AnnouncementProgress> {
    const input = body as Partial<NewAnnouncement> | undefined;
    const id = requiredText(
      'id',
      input?.id,
      /^[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}$/i,
      'a UUID, a new one for each announcement',
    );
    const subject = requiredText(
      'subject',
      input?.subject,
      /^[^\p{Cc}\p{Cs}\u2028\u2029]{1,150}$/u,
      'one line of 1 to 150 characters',
    );
    const text = requiredText('text', input?.text, /^(?:[^\p{Cc}\p{Cs}]|[\n\t]){1,10000}$/u, '1 to 10,000 characters');
    const essential = requiredFlag('essential', input?.essential);
    await this.announcements.send({ id, subject, text, essential }, 'an operator');
    return this.show(id);
  }

  @Get(':id')
  @ApiOkResponse({ type: SentAnnouncement })
  @ApiNotFoundResponse({ description: 'There is no such announcement.' })
  async show(@Param('id', ParseUUIDPipe) id: string): Promise<AnnouncementProgress> {
    const progress = await this.announcements.progress(id);
    if (!progress) throw new NotFoundException('There is no such announcement.');
    return progress;
  }

  @Post(':id/call-off')
  @HttpCode(202)
  @ApiAcceptedResponse({
    type: SentAnnouncement,
    description: 'Its pending emails are being cancelled. The announcement stays in the inboxes.',
  })
  @ApiNotFoundResponse({ description: 'There is no such announcement.' })
  async callOff(@Param('id', ParseUUIDPipe) id: string): Promise<AnnouncementProgress> {
    await this.announcements.callOff(id, 'an operator');
    return this.show(id);
  }
}
