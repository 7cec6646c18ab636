import {
  type DynamicModule,
  type FactoryProvider,
  Inject,
  Module,
  type ModuleMetadata,
  type OnModuleInit,
  type Provider,
} from '@nestjs/common';
import { DeliveriesLifecycleModule, emailHandlersChannel, QueueSeam, rateLimitRights } from '../../queue/src';
import { Dispatcher } from './channel/dispatcher';
import { EmailChannel } from './channel/email-channel';
import { EmailRates } from './channel/email-rates';
import { EmailSender } from './channel/email-sender';
import { LateAnswers } from './channel/late-answers';
import { MissingTransport, transportObstacleKey } from './channel/missing-transport';
import { SendErrorHook } from './channel/send-error-hook';
import { UsedKeys } from './channel/used-keys';
import { brandOf } from './compose/address';
import { Composer } from './compose/composer';
import { loadTemplates } from './compose/check-templates';
import {
  checkDeliveriesName,
  type EmailOptions,
  type MailerOnlyOptions,
  type OptionsWithoutKinds,
  type OptionalTransportOptions,
  type OptionsWithSenderText,
  type ResolvedEmailOptions,
  resolveEmailOptions,
  resolveFactoryOptions,
  type Without,
} from './email.options';
import type { NodemailerMailer } from './transports/mailer-transport';
import { mailerServiceClass } from './transports/mailer-versions';
import { EmailQueue } from './queue/email-queue';
import { RecipientTracker } from './recipients/recipient-tracker';
import { EmailHealthIndicator } from './breaker/email-health';
import { TransportBreakers } from './breaker/transport-breakers';
import { EmailHandlersSetup } from './email-handlers-setup';
import { Transports } from './transports/transports';
import { type Queue, queueProviders } from './queue-providers';
import { emailChannelsToken, optionsToken, pausedChannelsToken, queueToken } from './tokens';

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
type LateOptions = Without<EmailOptions | MailerOnlyOptions | OptionsWithoutKinds, 'deliveries'>;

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
export class EmailModule implements OnModuleInit {
  constructor(
    @Inject(queueToken) private readonly queue: Queue,
    private readonly transports: Transports,
  ) {}

  /**
   * Sets up email with a sender such as `'Shop <shop@example.com>'`, or with a sender or transport that may be missing.
   *
   * @throws EmailOptionsError, EmailTemplateError at startup
   */
  static forRoot(options: LooseOptions): DynamicModule;
  /**
   * Sets up email through `url` or `transport`, without kinds.
   *
   * @throws EmailOptionsError at startup
   */
  static forRoot(options: OptionsWithoutKinds): DynamicModule;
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

  /** Tells operators of a missing sender. It doesn't stop the start, because emails may have their own. */
  onModuleInit(): void {
    if (!this.transports.lacksSender) return;
    this.queue.obstacles.report(transportObstacleKey, {
      problem: 'Emails without their own sender are not sent: the option from is empty. They are retried (no_sender).',
      action: "Set the sender's address, which the application passes to EmailModule as from.",
      isNote: true,
    });
  }
}

/** The providers that depend neither on the name of the queue nor on an optional package. */
const providers: Provider[] = [
  TransportBreakers,
  LateAnswers,
  RecipientTracker,
  UsedKeys,
  SendErrorHook,
  Dispatcher,
  MissingTransport,
  EmailHandlersSetup,
  {
    provide: Composer,
    inject: [optionsToken],
    useFactory: ({ kinds, templates, from, ...settings }: ResolvedEmailOptions) => {
      const compiled = settings.hasKinds
        ? loadTemplates(templates, kinds, brandOf(from), settings.language)
        : new Map();
      return new Composer(compiled, from, { kinds, ...settings });
    },
  },
  {
    provide: pausedChannelsToken,
    inject: [optionsToken],
    useFactory: ({ channels }: ResolvedEmailOptions) => [...channels],
  },
  {
    provide: emailChannelsToken,
    inject: [QueueSeam, optionsToken],
    useFactory: (seam: QueueSeam, { channels }: ResolvedEmailOptions) => {
      const names = [emailHandlersChannel, ...channels];
      return () => seam.channelNames(({ name, instance }) => names.includes(name) || instance instanceof EmailChannel);
    },
  },
  {
    provide: EmailRates,
    inject: [queueToken, optionsToken, Transports],
    useFactory: ({ seam, obstacles }: Queue, options: ResolvedEmailOptions, transports: Transports) => {
      if (options.perSecond !== undefined) {
        seam.requireRights({
          ...rateLimitRights,
          purpose: 'the option perSecond of EmailModule',
          isNeededBy: ({ name, instance }) => name === emailHandlersChannel || instance instanceof EmailChannel,
        });
      }
      return new EmailRates(seam, obstacles, options, transports.isSingle);
    },
  },
  {
    provide: EmailSender,
    inject: [Composer, Dispatcher, Transports, optionsToken, MissingTransport],
    useFactory: (...injected: ConstructorParameters<typeof EmailSender>) => new EmailSender(...injected),
  },
  {
    provide: EmailQueue,
    inject: [queueToken],
    useFactory: ({ seam, recorder, operations }: Queue) => new EmailQueue(seam, recorder, operations),
  },
  {
    provide: EmailHealthIndicator,
    inject: [Transports, TransportBreakers, MissingTransport],
    useFactory: ({ verifyRelay, isEmpty }: Transports, breakers: TransportBreakers, missing: MissingTransport) =>
      new EmailHealthIndicator(verifyRelay, isEmpty ? undefined : breakers, () => missing.leavesEmails),
  },
];

/** Provides the transports. It is a function, because it loads the optional package of `MailerService`. */
const transportsProvider = (): Provider => ({
  provide: Transports,
  inject: [optionsToken, { token: mailerServiceClass() ?? Symbol('no mailer'), optional: true }],
  useFactory: (options: ResolvedEmailOptions, mailer?: NodemailerMailer) => new Transports(options, mailer),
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
    providers: [options, ...queueProviders(deliveries), transportsProvider(), ...providers],
    exports: [EmailQueue, EmailSender, EmailHealthIndicator],
  };
}
