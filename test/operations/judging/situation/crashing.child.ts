import { startDeliveriesApp } from '../../../support/deliveries-app';
import { type Crashing, crashingHandlers, pace } from './application';

void startDeliveriesApp(process.argv[2]!, crashingHandlers(JSON.parse(process.argv[3]!) as Crashing), pace);
