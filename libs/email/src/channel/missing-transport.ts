import { type BeforeApplicationShutdown, Inject, Injectable } from '@nestjs/common';
import { cancelled, type Delivery, type Outcome, postponed } from '../../../deliveries/src';
import { DeliveriesLogger } from '../../../options/src';
import type { ResolvedEmailOptions } from '../email.options';
import type { Queue } from '../queue-providers';
import { emailChannelsToken, optionsToken, queueToken } from '../tokens';
import { Transports } from '../transports/transports';

/** The key of the note that says why no email is sent. */
export const transportObstacleKey = 'email:transport';

/**
 * Decides what a process without a transport does with emails. Once any process has reported a transport, it leaves
 * them to the others. Until then it cancels them, because email may be turned off on purpose.
 */
@Injectable()
export class MissingTransport implements BeforeApplicationShutdown {
  /** Whether this process leaves the emails to others. That lasts until it ends. */
  leavesEmails = false;

  constructor(
    @Inject(queueToken) private readonly queue: Queue,
    @Inject(optionsToken) private readonly options: ResolvedEmailOptions,
    @Inject(emailChannelsToken) private readonly emailChannels: () => readonly string[],
    transports: Transports,
  ) {
    if (transports.isEmpty) queue.seam.checkAtStart(() => this.decideAtStart());
  }

  /** Returns the outcome of an email that this process has claimed. Operators can retry a cancelled one later. */
  async outcomeFor({ channel }: Delivery): Promise<Outcome> {
    // The first process with a transport may have started after this one.
    if (!this.leavesEmails && !(await this.hasOtherTransport())) {
      return cancelled(this.options.hasKinds ? 'no_relay' : 'no_mailer');
    }
    this.leaveEmails();
    // A channel that stays would claim its email again at once.
    return postponed(this.emailChannels().includes(channel) ? 0 : '1s');
  }

  beforeApplicationShutdown(): Promise<void> {
    return this.queue.seam.leftChannels.stop();
  }

  private async decideAtStart(): Promise<void> {
    if (await this.hasOtherTransport()) this.leaveEmails();
    else this.queue.obstacles.report(transportObstacleKey, { ...this.describeCancellation(), isNote: true });
  }

  /** Whether a process with a transport has ever reported. A test's result must not depend on that. */
  private async hasOtherTransport(): Promise<boolean> {
    const { seam } = this.queue;
    if (seam.environment.inTests) return false;
    const [row] = await seam.database.rows<{ found: boolean }>(`SELECT ${seam.schema}.has_email_transport() AS found`);
    return row!.found;
  }

  private leaveEmails(): void {
    for (const channel of this.emailChannels()) this.queue.seam.leftChannels.leave(channel);
    if (this.leavesEmails) return;
    this.leavesEmails = true;
    this.queue.obstacles.clear(transportObstacleKey);
    new DeliveriesLogger('Email').log('This process has no transport, so it leaves the emails to those that have one.');
  }

  private describeCancellation(): { problem: string; action: string; solved: string } {
    const { hasKinds, channels } = this.options;
    const solved = 'Emails are no longer cancelled.';
    if (hasKinds) {
      return {
        problem: `Emails are not sent: no relay is set. Deliveries of ${channels.join(', ')} are cancelled.`,
        action: 'Set the option url, then retry the deliveries with the error no_relay.',
        solved,
      };
    }
    return {
      problem: 'Emails are not sent: the application has no mailer. They are cancelled (no_mailer).',
      action:
        'If email is meant to be on, set url or transport in EmailModule, or import MailerModule of @nestjs-modules/mailer. ' +
        'Then send them with: nest-deliveries retry --status cancelled --error no_mailer',
      solved,
    };
  }
}
