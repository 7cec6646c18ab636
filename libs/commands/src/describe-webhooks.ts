import type { Provider } from '@nestjs/common';
import { deliveriesToken, isMissingRight, QueueSeam, webhooksChannel } from '../../queue/src';
import type * as Webhooks from '../../webhooks/src';

/**
 * Turns "permission denied" into an empty result. The role of an application without `WebhooksModule` has no rights on
 * its tables, which are empty anyway.
 */
function emptyIfPermissionDenied(error: unknown): never[] {
  if (isMissingRight(error)) return [];
  throw error;
}

/**
 * Lets a process without `WebhooksModule` name endpoints and find their messages. It has no keyring, so it can't show
 * bodies. The library of webhooks is loaded on first use, because most commands don't need it.
 */
export const describeWebhooks: Provider = {
  provide: Symbol('nest-deliveries commands: webhooks'),
  inject: [deliveriesToken(QueueSeam, undefined)],
  useFactory: (seam: QueueSeam): void => {
    const describer = (): Webhooks.EndpointDescriber => {
      const { EndpointDescriber } = require('../../webhooks/src') as typeof Webhooks;
      return new EndpointDescriber(seam);
    };
    seam.describeAbsent(webhooksChannel, {
      receiverNames: (lanes) => describer().receiverNames(lanes),
      forOperators: {
        get disabledErrors() {
          return describer().disabledErrors;
        },
        removedReceivers: (lanes) => describer().removedReceivers(lanes),
        receiverState: (lane) => describer().receiverState(lane),
        describe: (deliveries, options) => describer().describe(deliveries, options),
        find: (query) => describer().find(query).catch(emptyIfPermissionDenied),
        findReceivers: (text, limit) => describer().findReceivers(text, limit).catch(emptyIfPermissionDenied),
      },
    });
  },
};
