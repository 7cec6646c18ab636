import type { OnApplicationShutdown } from '@nestjs/common';
import type { ResolvedEmailOptions } from '../email.options';
import { EmailOptionsError } from '../errors';
import { createRelayPool, type RelayPool } from '../smtp/relay-pool';
import { relayVerifier, type VerifyRelay } from '../smtp/verify-relay';
import type { Transport } from '../transport';
import { CustomTransport } from './custom-transport';
import { MailerTransport, type NodemailerMailer } from './mailer-transport';
import { mailerOf } from './nodemailer-transport';

/**
 * The transports that the application has configured: the module's `url` or `transport`, and its `MailerService`. If it
 * has one of them, that one sends every email.
 */
export class Transports implements OnApplicationShutdown {
  /** Sends the emails of kinds. Undefined if the application has nothing to send with. */
  readonly forKinds: Transport | undefined;
  /** Sends options of `sendMail`. Beside kinds, the mailer does, because those options may name its templates. */
  readonly forOptions: Transport | undefined;
  /** Undefined without the option `url`. */
  readonly verifyRelay: VerifyRelay | undefined;
  private readonly pool: RelayPool | undefined;
  private readonly own: Transport | undefined;
  private readonly mailer: MailerTransport | undefined;

  /** @throws EmailOptionsError */
  constructor(
    private readonly options: ResolvedEmailOptions,
    mailerService: NodemailerMailer | undefined,
  ) {
    const { relay, transport, accountReplies, allowAddressLists, returnPath, requireTls, hasKinds } = options;
    const isUnencrypted = relay && !relay.secure && !requireTls;
    this.pool = relay && createRelayPool(relay, options);
    this.verifyRelay = this.pool && relayVerifier(this.pool, { accountReplies, isUnencrypted });

    const transporter = this.pool ?? mailerOf(transport);
    const from = options.missingSender ? undefined : options.from;
    const policy = { accountReplies, allowAddressLists };
    this.own = transporter
      ? new MailerTransport('module', transporter, { ...policy, from, returnPath, isUnencrypted })
      : transport && new CustomTransport(transport, options);
    const usesMailer = mailerService && (hasKinds || !this.own);
    this.mailer = usesMailer ? new MailerTransport('mailer', mailerService, policy) : undefined;
    this.forKinds = this.own ?? this.mailer;
    this.forOptions = this.mailer ?? this.own;
    this.refuseUnusedDkim();
  }

  /** Whether the application has nothing to send with. */
  get isEmpty(): boolean {
    return this.forKinds === undefined;
  }

  /** Whether the option `from` is there but empty, and the transporter has no default sender either. */
  get lacksSender(): boolean {
    return this.own !== undefined && this.options.missingSender === 'empty' && !this.own.defaultSender;
  }

  /** Whether the application has just one transport. Its mailer can gain more at any time. */
  readonly isSingle = (): boolean => (this.own ? 1 : 0) + (this.mailer?.transportCount ?? 0) === 1;

  /** Closes the connections to the relay. This hook runs after the one in which workers finish their sends. */
  onApplicationShutdown(): void {
    this.pool?.close({ force: true });
  }

  /** Throws if the option `dkim` would sign nothing, because the mailer sends every email. */
  private refuseUnusedDkim(): void {
    const { dkim, kinds } = this.options;
    if (!dkim || !this.mailer || (this.pool && kinds.length > 0)) return;
    throw new EmailOptionsError(
      'EmailModule: dkim signs only the emails that go to url, but MailerModule sends all of them. Remove it, and set it in the transport of your mailer.',
    );
  }
}
