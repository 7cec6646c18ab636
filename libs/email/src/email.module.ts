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
  type Type,
} from '@nestjs/common';
import { ChannelPauses, deliveriesToken, DeliveryOperations, DeliveryRecorder, Obstacles } from 'nest-deliveries';
import { DeliveriesLogger } from '../../options/src';
import { DeliveryHandlers } from '../../handlers/src';
import { LifecycleModule, QueueSeam } from '../../queue/src';
import { Dispatcher } from './channel/dispatcher';
import { emailHandlerKind } from './channel/email-handler.decorator';
import { EmailHandlersChannel, emailHandlersOptions } from './channel/email-handlers.channel';
import { EmailRates } from './channel/email-rates';
import { EmailSender } from './channel/email-sender';
import { LateAnswers } from './channel/late-answers';
import { brandOf } from './compose/address';
import { Composer } from './compose/composer';
import { loadTemplates } from './compose/check-templates';
import {
  checkDeliveriesName,
  emailOptionDefaults,
  type EmailOptions,
  type MailerOnlyOptions,
  type NodemailerOptions,
  type OptionalTransportOptions,
  type OptionsWithSenderText,
  type ResolvedEmailOptions,
  resolveEmailOptions,
  resolveFactoryOptions,
} from './email.options';
import { EmailOptionsError, plainNodemailerAdvice } from './errors';
import type { NodemailerMailer } from './providers/nodemailer-transport';
import { ApplicationMailer, asMailerService, mailerServiceClass } from './providers/application-mailer';
import { EmailQueue } from './queue/email-queue';
import { setUpQueue } from './queue/set-up-queue';
import { RecipientTracker } from './recipients/recipient-tracker';
import { retryEarlierPauses } from './breaker/earlier-pauses';
import { EarlyFailures } from './breaker/early-failures';
import { EmailHealthIndicator } from './breaker/email-health';
import { hasOwnSender, Relay } from './smtp/relay';
import { TransportBreaker } from './breaker/transport-breaker';
import { TransportPause } from './breaker/transport-pause';
import { TransportWatches } from './breaker/transport-breakers';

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

/** The injection token of the checked options. */
const optionsToken = Symbol('nest-deliveries email options');
/**
 * The injection token of the channels that are paused together. The email handlers' channel is added once they have
 * been found.
 */
const pausedChannelsToken = Symbol('nest-deliveries email channels');
/** The injection token of the providers that come from `DeliveriesModule`. */
const queueToken = Symbol('nest-deliveries email queue');

/** The providers used from the `DeliveriesModule` that these channels belong to. */
interface Queue {
  readonly pauses: ChannelPauses;
  readonly obstacles: Obstacles;
  readonly seam: QueueSeam;
  readonly operations: DeliveryOperations;
  readonly recorder: DeliveryRecorder;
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
    imports: [LifecycleModule, ...(imports ?? [])],
    providers: [
      options,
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
        provide: ApplicationMailer,
        inject: [optionsToken, { token: mailerServiceClass() ?? Symbol('no mailer'), optional: true }],
        useFactory: (settings: ResolvedEmailOptions, mailerService?: NodemailerMailer) => {
          const { accountReplies, allowAddressLists = false, transporter, from, missingSender } = settings;
          const mailer = transporter ? asMailerService(transporter, missingSender ? undefined : from) : mailerService;
          return mailer && new ApplicationMailer(mailer, { accountReplies, allowAddressLists });
        },
      },
      {
        provide: queueToken,
        inject: [ChannelPauses, Obstacles, QueueSeam, DeliveryOperations, DeliveryRecorder].map((type) => ({
          token: deliveriesToken(type, deliveries),
          optional: true,
        })),
        useFactory: (
          pauses?: ChannelPauses,
          obstacles?: Obstacles,
          seam?: QueueSeam,
          operations?: DeliveryOperations,
          recorder?: DeliveryRecorder,
        ): Queue => {
          if (!pauses || !obstacles || !seam) throw missingDeliveriesError(deliveries);
          return { pauses, obstacles, seam, operations: operations!, recorder: recorder! };
        },
      },
      {
        provide: pausedChannelsToken,
        inject: [optionsToken],
        useFactory: ({ channels }: ResolvedEmailOptions) => [...channels],
      },
      {
        provide: TransportWatches,
        inject: [queueToken, optionsToken, pausedChannelsToken, ...optionalTokens(Relay, ApplicationMailer)],
        useFactory: (
          queue: Queue,
          settings: ResolvedEmailOptions,
          channels: string[],
          relay?: Relay,
          mailer?: ApplicationMailer,
        ) => {
          const { transport, probeInterval: probeIntervalMs, timeout: replyTimeoutMs } = settings;
          if (!relay && !transport && !mailer) return undefined;
          queue.seam.afterStart(() => retryEarlierPauses(queue.seam, queue.pauses, channels));
          const earlyFailures = new EarlyFailures(queue.seam, queue.operations, channels);
          const moduleTransportCount = relay || transport ? 1 : 0;
          const hasSingleTransport = (): boolean => moduleTransportCount + (mailer?.transportCount ?? 0) === 1;
          return new TransportWatches((name) => {
            const pause = new TransportPause(name, queue.pauses, queue.seam, hasSingleTransport);
            const probedRelay = name === 'module' ? relay : undefined;
            const breakerSettings = { name, channels, probeIntervalMs, replyTimeoutMs };
            return new TransportBreaker(probedRelay, pause, queue.obstacles, earlyFailures, breakerSettings);
          }, hasSingleTransport);
        },
      },
      {
        provide: EmailSender,
        inject: [Composer, queueToken, optionsToken, ...optionalTokens(Relay, TransportWatches, ApplicationMailer)],
        useFactory: (
          composer: Composer,
          { seam, operations, obstacles }: Queue,
          settings: ResolvedEmailOptions,
          relay?: Relay,
          breakers?: TransportWatches,
          mailer?: ApplicationMailer,
        ) =>
          new EmailSender(
            composer,
            breakers &&
              new Dispatcher(
                breakers,
                new LateAnswers(seam, operations, settings),
                new EmailRates(seam, obstacles, settings, breakers.hasSingleTransport),
                settings,
                new RecipientTracker(seam, settings.encryptionKeys),
              ),
            {
              transport: relay ?? settings.transport,
              hasOwnSender: (message) => hasOwnSender(message, settings.from.address, settings.returnPath),
              mailer,
              isMailerOnly: settings.isMailerOnly,
              lacksSender: lacksSender(settings, mailer),
            },
          ),
      },
      {
        provide: EmailQueue,
        inject: [queueToken],
        useFactory: ({ seam, recorder, operations }: Queue) => new EmailQueue(seam, recorder, operations),
      },
      {
        provide: Symbol('nest-deliveries email handlers'),
        inject: [
          EmailSender,
          EmailQueue,
          queueToken,
          optionsToken,
          pausedChannelsToken,
          { token: deliveriesToken(DeliveryHandlers, deliveries), optional: true },
          ...optionalTokens(ApplicationMailer),
        ],
        useFactory: (
          sender: EmailSender,
          emailQueue: EmailQueue,
          { seam }: Queue,
          settings: ResolvedEmailOptions,
          paused: string[],
          deliveryHandlers?: DeliveryHandlers,
          mailer?: ApplicationMailer,
        ) => {
          const queued = setUpQueue(settings, mailer, seam, deliveries);
          const channelFor: Parameters<DeliveryHandlers['serve']>[1] = (handlers, others) => {
            // The default names a channel that an application with only handlers doesn't have.
            if (settings.channels === emailOptionDefaults.channels && !others.includes('email')) paused.length = 0;
            if (!paused.includes(emailHandlersOptions.name)) paused.push(emailHandlersOptions.name);
            return {
              options: emailHandlersOptions,
              instance: new EmailHandlersChannel(
                handlers,
                sender,
                deliveryHandlers!.runner('Email'),
                new RecipientTracker(seam, settings.encryptionKeys),
              ),
            };
          };
          deliveryHandlers?.serve(emailHandlerKind, channelFor, queued?.handler);
          // Only now does a queued email get its delivery.
          emailQueue.start(queued?.settings);
        },
      },
      {
        provide: EmailHealthIndicator,
        inject: [optionsToken, ...optionalTokens(Relay, TransportWatches)],
        useFactory: ({ transport, isMailerOnly }: ResolvedEmailOptions, relay?: Relay, breakers?: TransportWatches) =>
          new EmailHealthIndicator(relay, (relay ?? transport ?? isMailerOnly) ? breakers : undefined),
      },
    ],
    exports: [EmailQueue, EmailSender, EmailHealthIndicator],
  };
}

/** Whether the option `from` is there but empty, and the transporter has no default sender either. */
const lacksSender = ({ missingSender, transporter }: ResolvedEmailOptions, mailer?: ApplicationMailer): boolean =>
  transporter !== undefined && missingSender === 'empty' && !mailer?.defaultSender;

/** Marks providers as optional in the `inject` list of a factory. */
const optionalTokens = (...tokens: Type[]) => tokens.map((token) => ({ token, optional: true }));

/** Returns the error for an application that hasn't imported the `DeliveriesModule`. */
function missingDeliveriesError(deliveries: string | undefined): EmailOptionsError {
  const name = JSON.stringify(deliveries);
  const which = deliveries === undefined ? 'DeliveriesModule' : `the DeliveriesModule named ${name}`;
  const options = deliveries === undefined ? '' : `{ name: ${name} }`;
  return new EmailOptionsError(
    `EmailModule needs ${which}, which is not imported. Import DeliveriesModule.forRoot(${options}) in the root module.`,
  );
}
