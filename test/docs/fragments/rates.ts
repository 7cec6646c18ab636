import { deliveryEvent, DeliveryHandler } from 'nest-deliveries';

const priceWanted = deliveryEvent<{ provider: string }>('price_wanted');

export class Prices {
  @DeliveryHandler(priceWanted, { name: 'prices', tenant: (event) => event.provider, perSecondPerTenant: 1 / 3 })
  load(): void {}
}
