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
  UseGuards,
  type MessageEvent,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { WebhookPortal } from 'nest-deliveries/webhook-portal';
import { map, type Observable } from 'rxjs';
import { DataSource } from 'typeorm';
import { LiveShopState } from './live';
import { shopPage, shopUpdate } from './page';
import { script } from './page.script';
import { style } from './page.style';
import { Shop } from './shop.service';
import { StoreServers } from './store-servers';
import { storeEndpoints, tenantOf } from './stores';
import { ThisMachineGuard } from './this-machine.guard';

/** Serves the shop's page, and handles its buttons. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@Controller()
export class ShopController {
  constructor(
    private readonly shop: Shop,
    private readonly live: LiveShopState,
    private readonly servers: StoreServers,
    private readonly portal: WebhookPortal,
    private readonly dataSource: DataSource,
  ) {}

  @Get()
  @Header('content-type', 'text/html; charset=utf-8')
  async show(): Promise<string> {
    return shopPage(await this.live.read(), (this.dataSource.options as { url: string }).url);
  }

  @Sse('shop/live')
  updates(): Observable<MessageEvent> {
    return this.live.states.pipe(map((state) => ({ data: shopUpdate(state) })));
  }

  @Post('shop/orders')
  @Redirect('/', 303)
  order(): void {
    this.shop.rush();
  }

  @Post('shop/partners')
  @Redirect('/', 303)
  async change(@Body() { bringBack, breakDown }: { bringBack?: unknown; breakDown?: unknown } = {}): Promise<void> {
    if (bringBack === 'Hooli' || bringBack === 'Acme') await this.shop.bringBack(tenantOf(bringBack));
    if (breakDown === 'Hooli' || breakDown === 'Acme') this.servers.setDown(tenantOf(breakDown), true);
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
