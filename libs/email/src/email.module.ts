import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type ModuleMetadata,
  type OnApplicationShutdown,
  type OnModuleInit,
  Optional,
  type Provider,
} from '@nestjs/common';
import { DeliveriesLogger } from '../../options/src';
import { DeliveriesLifecycleModule } from '../../queue/src';
import { Dispatcher } from './channel/dispatcher';
import { EmailRates } from './channel/email-rates';
import { EmailSender } from './channel/email-sender';
import { LateAnswers } from './channel/late-answers';
import { SendErrorHook } from './channel/send-error-hook';
import { UsedKeys } from './channel/used-keys';
import { brandOf } from './compose/address';
import { Composer } from './compose/composer';
import { loadTemplates } from './compose/check-templates';
import {
  checkDeliveriesName,
  type EmailOptions,
  type MailerOnlyOptions,
  type NodemailerOptions,
  type OptionalTransportOptions,
  type OptionsWithSenderText,
  type ResolvedEmailOptions,
  resolveEmailOptions,
  resolveFactoryOptions,
} from './email.options';
import { plainNodemailerAdvice } from './errors';
import type { NodemailerMailer } from './providers/nodemailer-transport';
import { ApplicationMailer, asMailerService, mailerServiceClass } from './providers/application-mailer';
import { EmailQueue } from './queue/email-queue';
import { RecipientTracker } from './recipients/recipient-tracker';
import { EmailHealthIndicator } from './breaker/email-health';
import { Relay } from './smtp/relay';
import { TransportBreakers } from './breaker/transport-breakers';
import { EmailHandlersSetup } from './email-handlers-setup';
import { lacksSender, Transports } from './transports';
import { type Queue, queueProviders } from './queue-providers';
import { optionsToken, pausedChannelsToken, queueToken } from './tokens';

/** Options for `EmailModule.forRootAsync`: a factory and its dependencies. */
export interface EmailAsyncOptions extends Pick<ModuleMetadata, 'imports'>, Pick<FactoryProvider, 'inject'> {
  /**
   * The name of the `DeliveriesModule`, as in {@link EmailOptions}. It must be known before the factory runs, since it
   * determines injection tokens.
   */
  readonly deliveries?: string;
  readonly useFactory: (...injected: never[]) => LateOptions | Promise<LateOptions>;
}

/** The options that the factory of `forRootAsync` may return. */
type LateOptions =
  | Omit<EmailOptions, 'deliveries'>
  | Omit<MailerOnlyOptions, 'deliveries'>
  | Omit<NodemailerOptions, 'deliveries'>;

/** The options whose sender may be a text, or whose sender and transport may be missing. */
type LooseOptions = OptionsWithSenderText | OptionalTransportOptions;

/** Options for `EmailModule.forRootAsync` whose factory may return the sender as a text, or none. */
interface AsyncOptionsWithSenderText extends Omit<EmailAsyncOptions, 'useFactory'> {
  readonly useFactory: (...injected: never[]) => LateOptions | LooseOptions | Promise<LateOptions | LooseOptions>;
}

/**
 * Sends emails through the application's `MailerService`, an SMTP relay or another transport. Import it once, in the
 * root module, next to `DeliveriesModule`. It provides `EmailQueue`, `EmailSender`, which channels that extend
 * `EmailChannel` inject, and `EmailHealthIndicator` globally.
 */
@Module({})
export class EmailModule implements OnModuleInit, OnApplicationShutdown {
  constructor(
    @Inject(optionsToken) private readonly options: ResolvedEmailOptions,
    @Inject(queueToken) private readonly queue: Queue,
    @Optional() @Inject(Relay) private readonly relay: Relay | undefined,
    @Optional() @Inject(ApplicationMailer) private readonly mailer?: ApplicationMailer,
  ) {}

  /**
   * Sets up email with a sender such as `'Shop <shop@example.com>'`, or with a sender or transport that may be missing.
   *
   * @throws EmailOptionsError, EmailTemplateError at startup
   */
  static forRoot(options: LooseOptions): DynamicModule;
  /**
   * Sets up email through plain nodemailer.
   *
   * @throws EmailOptionsError at startup
   */
  static forRoot(options: NodemailerOptions): DynamicModule;
  /**
   * Sets up email with fixed options.
   *
   * @throws EmailOptionsError, EmailTemplateError at startup
   */
  static forRoot(options?: EmailOptions | MailerOnlyOptions): DynamicModule;
  // `Parameters<…>` takes the last signature, so a wider union there would break the wrappers of applications.
  static forRoot(options: EmailOptions | MailerOnlyOptions | LooseOptions = {}): DynamicModule {
    return defineModule([], options?.deliveries, {
      provide: optionsToken,
      useFactory: () => resolveEmailOptions(options),
    });
  }

  /**
   * Sets up email with options from a factory, whose sender may be a text.
   *
   * @throws EmailOptionsError, EmailTemplateError at startup
   */
  static forRootAsync(options: AsyncOptionsWithSenderText): DynamicModule;
  /**
   * Sets up email with options from a factory.
   *
   * @throws EmailOptionsError, EmailTemplateError at startup
   */
  static forRootAsync(options: EmailAsyncOptions): DynamicModule;
  // As with `forRoot`, the last signature keeps the type that applications may have derived theirs from.
  static forRootAsync({ imports, inject, deliveries, useFactory }: AsyncOptionsWithSenderText): DynamicModule {
    return defineModule(imports, deliveries, {
      provide: optionsToken,
      inject: inject ?? [],
      useFactory: async (...injected: never[]) => resolveFactoryOptions(await useFactory(...injected)),
    });
  }

  /** Tells operators if no relay, mailer or sender is configured, or the option `dkim` has no effect. */
  onModuleInit(): void {
    if (this.options.dkim && (!this.relay || this.options.kinds.length === 0)) {
      new DeliveriesLogger('Email').warn(
        "The option dkim signs no email, because it applies only to the emails of kinds that go to url. To sign your mailer's emails, set dkim in its transport.",
      );
    }
    this.reportMissingMailer();
    if (this.relay || this.options.transport || this.options.isMailerOnly) return;
    const channels = this.options.channels.join(', ');
    this.queue.obstacles.report('email:relay', {
      problem: `Emails are not sent: no relay is set. Deliveries of ${channels} are cancelled.`,
      action: 'Set the option url, then retry the deliveries with the error no_relay.',
      // Only a note: a missing relay may be intended, for example in development.
      isNote: true,
    });
  }

  /** Notes that options of `sendMail` can't be sent. It doesn't stop the start, because email may be turned off. */
  private reportMissingMailer(): void {
    const { options, mailer } = this;
    const retryAdvice = 'Then send them with: nest-deliveries retry --status cancelled --error no_mailer';
    if (!mailer && (options.isMailerOnly || options.encryptionKeys)) {
      this.queue.obstacles.report('email:mailer', {
        problem: 'Emails are not sent: the application has no mailer. They are cancelled (no_mailer).',
        action: `If email is meant to be on, import MailerModule of @nestjs-modules/mailer. ${plainNodemailerAdvice}. ${retryAdvice}`,
        isNote: true,
      });
    } else if (lacksSender(options, mailer)) {
      this.queue.obstacles.report('email:mailer', {
        problem:
          'Emails without their own sender are not sent: the option from is empty. They are cancelled (no_mailer).',
        action: `Set the sender's address, which the application passes to EmailModule as from. ${retryAdvice}`,
        isNote: true,
      });
    }
  }

  /** Closes the connections to the relay. This hook runs after the one in which workers finish their sends. */
  onApplicationShutdown(): void {
    this.relay?.close();
  }
}

/** The providers that depend neither on the name of the queue nor on an optional package. */
const providers: Provider[] = [
  Transports,
  TransportBreakers,
  LateAnswers,
  RecipientTracker,
  UsedKeys,
  SendErrorHook,
  Dispatcher,
  EmailHandlersSetup,
  {
    provide: Relay,
    inject: [optionsToken],
    useFactory: ({ relay, from, ...settings }: ResolvedEmailOptions) =>
      relay && new Relay({ relay, sender: from.address, ...settings }),
  },
  {
    provide: Composer,
    inject: [optionsToken],
    useFactory: ({ kinds, templates, from, ...settings }: ResolvedEmailOptions) => {
      const compiled = settings.isMailerOnly
        ? new Map()
        : loadTemplates(templates, kinds, brandOf(from), settings.language);
      return new Composer(compiled, from, { kinds, ...settings });
    },
  },
  {
    provide: pausedChannelsToken,
    inject: [optionsToken],
    useFactory: ({ channels }: ResolvedEmailOptions) => [...channels],
  },
  {
    provide: EmailRates,
    inject: [queueToken, optionsToken, Transports],
    useFactory: ({ seam, obstacles }: Queue, options: ResolvedEmailOptions, transports: Transports) =>
      new EmailRates(seam, obstacles, options, transports.isSingle),
  },
  {
    provide: EmailSender,
    inject: [Composer, Dispatcher, Transports],
    useFactory: (composer: Composer, dispatcher: Dispatcher, transports: Transports) =>
      new EmailSender(composer, transports.isEmpty ? undefined : dispatcher, transports),
  },
  {
    provide: EmailQueue,
    inject: [queueToken],
    useFactory: ({ seam, recorder, operations }: Queue) => new EmailQueue(seam, recorder, operations),
  },
  {
    provide: EmailHealthIndicator,
    inject: [Transports, TransportBreakers],
    useFactory: ({ relay, transport, mailer, isMailerOnly }: Transports, breakers: TransportBreakers) =>
      new EmailHealthIndicator(relay, transport || (isMailerOnly && mailer) ? breakers : undefined),
  },
];

/** Provides the application's mailer, if it has one. It is a function, because it loads an optional package. */
const mailerProvider = (): Provider => ({
  provide: ApplicationMailer,
  inject: [optionsToken, { token: mailerServiceClass() ?? Symbol('no mailer'), optional: true }],
  useFactory: (options: ResolvedEmailOptions, mailerService?: NodemailerMailer) => {
    const { accountReplies, allowAddressLists = false, transporter, missingSender } = options;
    const from = transporter && !missingSender ? options.from : undefined;
    const mailer = transporter ? asMailerService(transporter, from) : mailerService;
    return mailer && new ApplicationMailer(mailer, { accountReplies, allowAddressLists, from });
  },
});

/** Defines the module with all its providers, for `forRoot` and `forRootAsync`. */
function defineModule(
  imports: ModuleMetadata['imports'],
  deliveries: string | undefined,
  options: Provider,
): DynamicModule {
  checkDeliveriesName(deliveries);
  return {
    module: EmailModule,
    global: true,
    imports: [DeliveriesLifecycleModule, ...(imports ?? [])],
    providers: [options, ...queueProviders(deliveries), mailerProvider(), ...providers],
    exports: [EmailQueue, EmailSender, EmailHealthIndicator],
  };
}
