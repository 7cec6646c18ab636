import type { TenantWebhooks } from 'nest-deliveries/webhooks';
import type { Dice } from '../dice';
import type { Customer } from '../model/customer';
import type { Endpoint } from '../model/endpoint';
import type { World } from '../environment/world';

/** Whose turn it is. */
export interface Turn {
  readonly world: World;
  readonly dice: Dice;
  readonly customer: Customer;
  /** The customer's side of the product. */
  readonly own: TenantWebhooks;
  /** The endpoint that the turn is about. Only adding one works without it. */
  readonly endpoint: Endpoint;
  readonly say: (line: string) => void;
  /** Plays one of these actions for the same endpoint, if one is possible. */
  readonly playOneOf: (actions: readonly Action[]) => Promise<void>;
}

/** Something that a customer, a receiver or the application does. */
export interface Action {
  readonly name: string;
  /** How likely it is, compared with the others; 0 if it is impossible now. */
  weight(turn: Turn): number;
  /** Does it to the product and to the model. Afterwards, what is due is sent and both are compared. */
  play(turn: Turn): Promise<void>;
}
