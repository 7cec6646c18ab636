import type { Sender } from '../compose/address';
import type { EmailTransport, MailerOptions, OutgoingEmail, PreparedEmail, Transport } from '../transport';
import { checkEmail, type EmailRules, senderAsText } from './check-email';
import { MailerContents } from './mailer-contents';
import { requireMessageOptions, toMessage } from './to-message';

/** The options of `EmailModule` that apply to an `EmailTransport`. */
interface CustomPolicy extends Pick<EmailRules, 'allowAddressLists' | 'returnPath'> {
  readonly from: Sender;
}

/** Sends through an `EmailTransport`, such as `nestMail`. It is the only transport that takes a `Message`. */
export class CustomTransport implements Transport {
  constructor(
    private readonly transport: EmailTransport,
    private readonly policy: CustomPolicy,
  ) {}

  get defaultSender(): string | undefined {
    return senderAsText(this.policy.from);
  }

  mayReadFiles(mail: MailerOptions): boolean {
    return !mail['disableFileAccess'];
  }

  prepare(email: OutgoingEmail): PreparedEmail {
    const { from, allowAddressLists, returnPath } = this.policy;
    const contents = new MailerContents(email.mail);
    const { mail, summary } = checkEmail(email, contents, { defaults: { from }, allowAddressLists, returnPath });
    try {
      requireMessageOptions(mail, summary.recipients);
    } catch (error) {
      contents.discard();
      throw error;
    }
    return {
      ...summary,
      transport: 'module',
      send: async (context) => {
        if (contents.streamError) throw contents.streamError as Error;
        const message = email.composed ?? (await toMessage({ ...mail, from: mail.from || from }, email.id));
        return await this.transport.send(message, context);
      },
    };
  }
}
