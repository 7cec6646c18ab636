import { text } from './value-rules';

/** The option `deliveries`, by which a feature module names the `DeliveriesModule` that it belongs to. */
export const deliveriesOption = {
  /** Name of the `DeliveriesModule` to use. Default: the unnamed module. */
  deliveries: text(/./, 'must be the name of a DeliveriesModule', 'Leave it out for the one without a name'),
};
