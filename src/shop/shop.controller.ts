import {
  Body,
  Controller,
  Get,
  Header,
  NotFoundException,
  Post,
  Query,
  Redirect,
  Sse,
  UseFilters,
  UseGuards,
  type MessageEvent,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { map, type Observable } from 'rxjs';
import { HtmlPage } from '../pages/page';
import { LiveShopState } from './live';
import { shopPage, shopUpdate } from './page';
import { script } from './page.script';
import { style } from './page.style';
import { Rush } from './rush';
import { type FormFields, requiredOnce, SentForms } from './sent-forms';
import { ShopErrorFilter } from './shop-error.filter';
import { StoreOutages } from './store-outages';
import { storeEndpoints, tenantOf } from './stores';
import { ThisMachineGuard } from './this-machine.guard';

/** Serves the shop's page, and handles its buttons. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(new ShopErrorFilter())
@Controller()
export class ShopController {
  constructor(
    private readonly live: LiveShopState,
    private readonly outages: StoreOutages,
    private readonly rush: Rush,
    private readonly forms: SentForms,
    private readonly portal: WebhookPortal,
  ) {}

  @Get()
  @HtmlPage()
  async show(): Promise<string> {
    return shopPage(await this.live.read());
  }

  @Sse('shop/live')
  updates(): Observable<MessageEvent> {
    return this.live.states.pipe(map((state) => ({ data: shopUpdate(state) })));
  }

  @Post('shop/rush')
  @Redirect('/', 303)
  async startRush(@Body() form: FormFields = {}): Promise<void> {
    await this.forms.once(['rush', requiredOnce(form)], (tx) => this.rush.start(tx));
  }

  @Post('shop/partners')
  @Redirect('/', 303)
  async change(@Body() { bringBack, breakDown }: FormFields = {}): Promise<void> {
    if (bringBack === 'Hooli' || bringBack === 'Acme') await this.outages.bringBack(tenantOf(bringBack));
    if (breakDown === 'Hooli' || breakDown === 'Acme') await this.outages.breakDown(tenantOf(breakDown));
  }

  /** Opens the portal in which a store manages its webhooks. */
  @Get('shop/webhooks')
  @Redirect()
  webhooks(@Query('store') tenant: unknown = tenantOf('Globex')): { url: string } {
    const known = storeEndpoints.find((endpoint) => endpoint.tenant === tenant);
    if (!known) throw new NotFoundException('There is no such store. Try ?store=hooli.');
    // Redirect without the origin, which is not known in advance with PORT=0.
    const { href, origin } = new URL(this.portal.link({ tenant: known.tenant }));
    return { url: href.slice(origin.length) };
  }

  @Get('shop/page.css')
  @Header('content-type', 'text/css; charset=utf-8')
  style(): string {
    return style;
  }

  @Get('shop/page.js')
  @Header('content-type', 'text/javascript; charset=utf-8')
  script(): string {
    return script;
  }
}
