export { DeliveriesLogger } from '../../../options/src';
