import { AccountsAndPartners1764460900000 } from './0001-accounts-and-partners';
import { AccountService1764547300000 } from './0002-account-service';
import { Orders1764633700000 } from './0003-orders';
import { CompleteAccountService1764720100000 } from './0004-complete-account-service';
import { Loyalty1765238500000 } from './0005-loyalty';
import { Stores1765324900000 } from './0006-stores';
import { Shop1765411300000 } from './0007-shop';

/** The migrations of the reference application, in order. Those of the libraries are in `deliveriesMigrations()`. */
export const applicationMigrations = [
  AccountsAndPartners1764460900000,
  AccountService1764547300000,
  Orders1764633700000,
  CompleteAccountService1764720100000,
  Loyalty1765238500000,
  Stores1765324900000,
  Shop1765411300000,
];
