import { Inject, Injectable } from '@nestjs/common';
import type { DeliveryHandlers } from '../../handlers/src';
import { queuedEmailHandler } from '../../queue/src';
import { emailHandlerKind } from './channel/email-handler.decorator';
import { EmailHandlersChannel, emailHandlersOptions } from './channel/email-handlers.channel';
import { EmailSender } from './channel/email-sender';
import { emailOptionDefaults, type ResolvedEmailOptions } from './email.options';
import { Transports } from './transports/transports';
import type { Queue } from './queue-providers';
import { EmailQueue } from './queue/email-queue';
import { emailClaimReads } from './queue/email-store';
import { setUpQueue } from './queue/set-up-queue';
import { RecipientTracker } from './recipients/recipient-tracker';
import { optionsToken, pausedChannelsToken, queueToken } from './tokens';

/** Declares the channel of `@EmailHandler` methods and queued emails, and then lets `EmailQueue` accept emails. */
@Injectable()
export class EmailHandlersSetup {
  constructor(
    sender: EmailSender,
    emailQueue: EmailQueue,
    recipients: RecipientTracker,
    transports: Transports,
    @Inject(queueToken) queue: Queue,
    @Inject(optionsToken) options: ResolvedEmailOptions,
    @Inject(pausedChannelsToken) paused: string[],
  ) {
    const queued = setUpQueue(options, transports.forOptions, queue.seam, queue.name);
    queue.seam.registerEmails({ hasTransport: !transports.isEmpty, queued: queued?.access });
    const channelFor: Parameters<DeliveryHandlers['serve']>[1] = (handlers, others) => {
      // The default names a channel that an application with only handlers doesn't have.
      if (options.channels === emailOptionDefaults.channels && !others.includes('email')) paused.length = 0;
      if (!paused.includes(emailHandlersOptions.name)) paused.push(emailHandlersOptions.name);
      const runner = queue.handlers.runner('Email');
      // Only a process that sends queued emails needs the right to read them, which its start checks.
      const sendsQueued = handlers.some(({ name, lane }) => name === queuedEmailHandler && !lane.isOff);
      const reads = sendsQueued ? emailClaimReads : undefined;
      const instance = new EmailHandlersChannel(handlers, sender, runner, recipients, reads);
      return { options: emailHandlersOptions, instance };
    };
    queue.handlers.serve(emailHandlerKind, channelFor, queued?.handler);
    // Only now does a queued email get its delivery.
    emailQueue.start(queued?.settings);
  }
}
