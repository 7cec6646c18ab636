import {
  Body,
  Controller,
  Get,
  Header,
  NotFoundException,
  Param,
  Post,
  Redirect,
  StreamableFile,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { DeliveryNotFoundError, DeliveryStateError } from 'nest-deliveries';
import { HtmlPage } from '../pages/page';
import { ExportFiles } from './export-files';
import { exportPage, exportPath, exportScript, exportsPage, exportUpdate } from './export-page';
import { type ExportJob, OrderExport } from './order-export';
import { type FormFields, requiredOnce, SentForms } from './sent-forms';
import { ShopErrorFilter } from './shop-error.filter';
import { ThisMachineGuard } from './this-machine.guard';

/** How long a status request waits for the end of the export before it returns the progress. */
const longPollMs = 400;

/** Starts an export, and shows its progress. The shop has no users, so it checks no owner. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(new ShopErrorFilter({ href: '/shop/exports', label: 'Go to the exports' }))
@Controller('shop/exports')
export class ExportController {
  constructor(
    private readonly exports: OrderExport,
    private readonly files: ExportFiles,
    private readonly forms: SentForms,
  ) {}

  @Get()
  @HtmlPage()
  async list(): Promise<string> {
    return exportsPage(await this.exports.latest());
  }

  @Get('page.js')
  @Header('content-type', 'text/javascript; charset=utf-8')
  script(): string {
    return exportScript;
  }

  @Post()
  @Redirect('', 303)
  async start(@Body() form: FormFields = {}): Promise<{ url: string }> {
    const eventId = await this.forms.once(['export', requiredOnce(form)], () => this.exports.start());
    return { url: exportPath(eventId) };
  }

  @Get(':id')
  @HtmlPage()
  async show(@Param('id') id: string): Promise<string> {
    return exportPage({ path: exportPath(id), job: await this.find(id) });
  }

  @Get(':id/status')
  async status(@Param('id') id: string): Promise<object> {
    return exportUpdate({ path: exportPath(id), job: await this.find(id, longPollMs) });
  }

  @Post(':id/cancel')
  @Redirect('', 303)
  async cancel(@Param('id') id: string): Promise<{ url: string }> {
    await this.exports.cancel(id).catch((error: unknown) => {
      // The export has just ended or was deleted. Its page says which.
      if (!(error instanceof DeliveryStateError || error instanceof DeliveryNotFoundError)) throw error;
    });
    return { url: exportPath(id) };
  }

  @Get(':id/orders.jsonl')
  async download(@Param('id') id: string): Promise<StreamableFile> {
    const job = await this.find(id);
    if (job.status !== 'succeeded') throw new NotFoundException('This export is not complete.');
    return new StreamableFile(await this.files.read(job.id), { type: 'application/jsonl', disposition: 'attachment' });
  }

  private find(id: string, timeoutMs?: number): Promise<ExportJob> {
    return this.exports.find(id, timeoutMs).catch((error: unknown) => {
      throw error instanceof DeliveryNotFoundError ? new NotFoundException('There is no such export.') : error;
    });
  }
}
