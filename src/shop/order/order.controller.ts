import {
  Body,
  Controller,
  Get,
  Header,
  NotFoundException,
  Param,
  Post,
  Redirect,
  UseFilters,
  UseGuards,
} from '@nestjs/common';
import { ApiExcludeController } from '@nestjs/swagger';
import { HtmlPage } from '../../pages/page';
import { formNumber } from '../form-values';
import { type FormFields, requiredOnce, SentForms } from '../sent-forms';
import { ShopErrorFilter } from '../shop-error.filter';
import { Shop } from '../shop.service';
import { ThisMachineGuard } from '../this-machine.guard';
import { orderPage, orderPath, orderScript } from './order-page';
import { OrderStates } from './order-states';

/** Places one order, and shows what an order has caused. */
@ApiExcludeController()
@UseGuards(ThisMachineGuard)
@UseFilters(new ShopErrorFilter())
@Controller('shop/orders')
export class OrderController {
  constructor(
    private readonly shop: Shop,
    private readonly states: OrderStates,
    private readonly forms: SentForms,
  ) {}

  @Post()
  @Redirect('', 303)
  async place(@Body() form: FormFields = {}): Promise<{ url: string }> {
    return { url: orderPath(await this.forms.once(['order', requiredOnce(form)], () => this.shop.placeOrder())) };
  }

  @Get('page.js')
  @Header('content-type', 'text/javascript; charset=utf-8')
  script(): string {
    return orderScript;
  }

  @Get(':number')
  @HtmlPage()
  async show(@Param('number') value: string): Promise<string> {
    const number = formNumber(value);
    const order = number === undefined ? undefined : await this.states.read(number);
    if (!order) throw new NotFoundException('There is no such order.');
    return orderPage(order);
  }
}
