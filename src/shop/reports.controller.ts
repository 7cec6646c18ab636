import { Body, Controller, Get, NotFoundException, Param, Post, Redirect, UseFilters, UseGuards } from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { cleanPasted } from '../../libs/options/src';
import { HtmlPage } from '../pages/page';
import { formText } from './form-values';
import { reportsPage, reportsPath } from './reports-page';
import type { FormFields } from './sent-forms';
import { ShopErrorFilter } from './shop-error.filter';
import { StoreReports } from './store-reports';
import { storeNames, tenantOf } from './stores';
import { ThisMachineGuard } from './this-machine.guard';

/** Lets the owner of a store choose the time of its report. The shop has no users, so it checks no owner. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(new ShopErrorFilter({ href: reportsPath, label: 'Go to the reports' }))
@Controller(reportsPath)
export class ReportsController {
  constructor(private readonly reports: StoreReports) {}

  @Get()
  @HtmlPage()
  async show(): Promise<string> {
    return reportsPage(await this.reports.chosen());
  }

  /** Saves or stops a store's report. Sending the form twice changes nothing more. */
  @Post(':store')
  @Redirect(reportsPath, 303)
  async change(@Param('store') store: string, @Body() { time, timeZone, stop }: FormFields = {}): Promise<void> {
    if (!storeNames.map(tenantOf).includes(store)) throw new NotFoundException('There is no such store.');
    if (stop === undefined) await this.reports.choose(store, formText(time), cleanPasted(formText(timeZone)));
    else await this.reports.stop(store);
  }
}
