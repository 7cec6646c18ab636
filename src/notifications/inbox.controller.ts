import {
  Body,
  Controller,
  Get,
  HttpCode,
  NotFoundException,
  Param,
  ParseUUIDPipe,
  Post,
  Put,
  UseGuards,
} from '@nestjs/common';
import {
  ApiBadRequestResponse,
  ApiBearerAuth,
  ApiBody,
  ApiNoContentResponse,
  ApiNotFoundResponse,
  ApiOkResponse,
  ApiProperty,
  ApiTags,
} from '@nestjs/swagger';
import { DataSource } from 'typeorm';
import { requiredFlag } from '../input/required-flag';
import { SessionGuard, SignedIn, type Session } from '../sessions/session.guard';
import { notificationText, type Notification } from './notification';

class InboxEntry {
  @ApiProperty({ format: 'uuid' })
  id: string;

  @ApiProperty({ example: 'recovered' })
  kind: string;

  @ApiProperty({ example: 'Your account was recovered' })
  subject: string;

  @ApiProperty()
  text: string;

  @ApiProperty()
  createdAt: Date;

  @ApiProperty({ type: Date, nullable: true })
  readAt: Date | null;
}

class Preferences {
  @ApiProperty({ description: 'Whether to get announcements that are not essential by email, too' })
  announcementsByEmail: boolean;
}

/** A stored notification. `subject` and `text` are null unless it is an announcement. */
type InboxRow = Omit<InboxEntry, 'subject' | 'text'> & {
  readonly data: object;
  readonly subject: string | null;
  readonly text: string | null;
};

/** Selects the inbox of the account $1. The text of an announcement is stored once, not copied to each inbox. */
const inboxSql = `
SELECT n.id, n.kind, n.data, a.subject, a.text, n.created_at AS "createdAt", n.read_at AS "readAt"
  FROM notifications n LEFT JOIN announcements a ON a.id = n.announcement_id
 WHERE n.account_id = $1`;

@ApiTags('inbox')
@ApiBearerAuth()
@UseGuards(SessionGuard)
@Controller('account')
export class InboxController {
  constructor(private readonly dataSource: DataSource) {}

  @Get('notifications')
  @ApiOkResponse({ type: [InboxEntry], description: 'The newest 100.' })
  async list(@SignedIn() { accountId }: Session): Promise<InboxEntry[]> {
    const rows = await this.dataSource.query<InboxRow[]>(`${inboxSql} ORDER BY n.created_at DESC LIMIT 100`, [
      accountId,
    ]);
    return rows.map(toInboxEntry);
  }

  @Get('notifications/:id')
  @ApiOkResponse({ type: InboxEntry })
  @ApiNotFoundResponse({ description: 'This inbox has no notification with this id.' })
  async show(@SignedIn() { accountId }: Session, @Param('id', ParseUUIDPipe) id: string): Promise<InboxEntry> {
    const [row] = await this.dataSource.query<InboxRow[]>(`${inboxSql} AND n.id = $2`, [accountId, id]);
    if (!row) throw new NotFoundException('There is no such notification in your inbox.');
    return toInboxEntry(row);
  }

  @Post('notifications/:id/read')
  @HttpCode(204)
  @ApiNoContentResponse()
  async read(@SignedIn() { accountId }: Session, @Param('id', ParseUUIDPipe) id: string): Promise<void> {
    await this.dataSource.query(
      'UPDATE notifications SET read_at = clock_timestamp() WHERE account_id = $1 AND id = $2 AND read_at IS NULL',
      [accountId, id],
    );
  }

  @Get('preferences')
  @ApiOkResponse({ type: Preferences })
  async preferences(@SignedIn() { accountId }: Session): Promise<Preferences> {
    const [row] = await this.dataSource.query<[Preferences]>(
      'SELECT announcements_by_email AS "announcementsByEmail" FROM accounts WHERE id = $1',
      [accountId],
    );
    return row;
  }

  @Put('preferences')
  @ApiBody({ type: Preferences })
  @ApiOkResponse({ type: Preferences })
  @ApiBadRequestResponse({ description: 'The value must be true or false.' })
  async prefer(@SignedIn() { accountId }: Session, @Body() body: unknown): Promise<Preferences> {
    const input = (body as Partial<Preferences> | undefined)?.announcementsByEmail;
    const announcementsByEmail = requiredFlag('announcementsByEmail', input);
    await this.dataSource.query('UPDATE accounts SET announcements_by_email = $2 WHERE id = $1', [
      accountId,
      announcementsByEmail,
    ]);
    return { announcementsByEmail };
  }
}

function toInboxEntry({ id, kind, data, subject, text, createdAt, readAt }: InboxRow): InboxEntry {
  const isAnnouncement = subject !== null && text !== null;
  const content = isAnnouncement ? { subject, text } : notificationText({ kind, data } as Notification);
  return { id, kind, ...content, createdAt, readAt };
}
