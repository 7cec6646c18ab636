import { Controller, HttpCode, Post, UseGuards } from '@nestjs/common';
import { ApiOkResponse, ApiTags } from '@nestjs/swagger';
import { type StorageKeyUse, WebhookStorage } from 'nest-deliveries/webhooks';
import { ProgramGuard } from '../operators/program.guard';

/** Lets operators encrypt stored webhook data with the current storage key, after they have changed it. */
@ApiTags('webhooks')
@Controller('admin/webhooks')
@UseGuards(ProgramGuard)
export class StorageController {
  constructor(private readonly storage: WebhookStorage) {}

  @Post('reseal')
  @HttpCode(200)
  @ApiOkResponse({ description: 'Older storage keys that are still in use. A key that is not listed can be removed.' })
  reseal(): Promise<StorageKeyUse[]> {
    return this.storage.reseal();
  }
}
