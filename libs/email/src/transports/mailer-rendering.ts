// Rendering is watched inside the application's mailer. Its errors have any shape, so this file wraps the adapter and
// the resolver, and checks for a body after nodemailer's plugins have run. That check applies only to this module's
// emails.
import { getAsyncValue, withAsyncValue } from '../../../queue/src';
import type { MailerOptions } from '../transport';
import { settingsOf, transporterFor } from './mailer-members';

/** The callback with which an adapter or a plugin of nodemailer reports its end. */
type DoneCallback = (error?: unknown) => void;

/** What nodemailer passes to its plugins, and the mailer to its adapter. */
interface Mail {
  readonly data: MailerOptions;
}

/** A template adapter of `@nestjs-modules/mailer`, such as the one for Handlebars. */
interface TemplateAdapter {
  /** The mailer's own adapters have this setting. */
  readonly config?: { readonly inlineCssEnabled?: boolean };
  compile(mail: Mail, done: DoneCallback, options: unknown): unknown;
}

/** A template resolver of `@nestjs-modules/mailer`, which loads templates by name. */
interface TemplateResolver {
  resolve(...request: unknown[]): unknown;
}

/** The members of a nodemailer transporter that are needed to add a plugin. */
interface Transporter {
  readonly transporter?: { readonly name?: string };
  use?(step: 'stream', plugin: (mail: Mail, done: DoneCallback) => void): unknown;
}

/** The option `template` of `MailerModule`. */
interface TemplateSettings {
  readonly adapter?: TemplateAdapter;
  readonly resolver?: TemplateResolver;
}

/** The rendering state of one email that this module sends. The application's direct calls of `sendMail` have none. */
interface RenderingState {
  /** The option `html` before rendering. */
  readonly givenHtml: unknown;
  failure?: TemplateError;
}

/** The template of an email could not be rendered, so the email was not sent. */
export class TemplateError extends Error {
  constructor(
    readonly template: unknown,
    cause: unknown,
  ) {
    super('The template could not be rendered.', { cause });
  }

  /** The error of the adapter or resolver, or else one that says why the email would be blank. */
  get original(): unknown {
    return typeof this.cause === 'string' ? new Error(`The template has failed: ${this.cause}`) : this.cause;
  }
}

/**
 * The names of nodemailer's transports that deliver a message as it is. A provider's transport may render templates
 * itself.
 */
export const plainTransports = ['SMTP', 'SMTP (pool)', 'Sendmail', 'SESTransport'];

/** The options of `sendMail` that give an email a body. */
const bodyOptions = ['html', 'text', 'raw', 'amp', 'watchHtml', 'icalEvent', 'alternatives'];

/** Tells errors of rendering from those of sending, and stops an email whose template was not rendered. */
export class MailerRendering {
  /** The transporters that already have the plugin that stops blank emails. */
  private readonly guardedTransporters = new WeakSet<Transporter>();

  constructor(private readonly mailer: object) {
    const { adapter, resolver }: TemplateSettings = settingsOf(mailer).template ?? {};
    if (adapter) {
      this.watchAdapter(adapter);
    }
    if (resolver) {
      this.watchResolver(resolver);
    }
  }

  /**
   * Calls `send`, and reports a failure of the email's template as a `TemplateError`.
   *
   * @throws TemplateError, or the error of `send`
   */
  async sendWatched<T>(mail: MailerOptions, send: () => Promise<T>): Promise<T> {
    const withDefaults = { ...settingsOf(this.mailer).defaults, ...mail };
    if (!templateName(withDefaults)) {
      return send();
    }
    // The application can add transports while it runs.
    this.addBlankEmailGuard(transporterFor(this.mailer, mail));
    const rendering: RenderingState = { givenHtml: withDefaults['html'] };
    try {
      return await withAsyncValue(this, rendering, send);
    } catch (error) {
      throw rendering.failure ?? error;
    }
  }

  /** The state of the email that this module is sending in the current async context, if any. */
  private get currentRendering(): RenderingState | undefined {
    return getAsyncValue(this) as RenderingState | undefined;
  }

  /**
   * Wraps the adapter's `compile` to record its errors, and to pass on only its first result. After reporting an error,
   * the mailer's adapters also report a success or throw. nodemailer would then send a blank email, or end the process
   * with an unhandled rejection.
   */
  private watchAdapter(adapter: TemplateAdapter): void {
    const compile = adapter.compile.bind(adapter);
    adapter.compile = (mail, done, options) => {
      const rendering = this.currentRendering;
      let result: 'failed' | 'rendered' | undefined;
      const finish: DoneCallback = (error) => {
        if (result) {
          return;
        }
        result = error ? 'failed' : 'rendered';
        if (error && rendering) {
          rendering.failure = new TemplateError(templateName(mail.data), error);
        }
        done(error);
      };
      const onThrown = (error: unknown): void => {
        // `done` runs the next steps of nodemailer, whose errors are not the adapter's.
        if (result === 'rendered') {
          throw error;
        }
        finish(error ?? new Error('The adapter has thrown without a reason.'));
      };
      try {
        const returned = compile(mail, finish, options);
        return isPromise(returned) ? returned.then(undefined, onThrown) : returned;
      } catch (error) {
        return onThrown(error);
      }
    };
  }

  /** Wraps the template resolver to record its errors as those of the template. */
  private watchResolver(resolver: TemplateResolver): void {
    // A proxy keeps the properties of the function, which the application's tests need if it is a mock.
    // oxlint-disable-next-line typescript/unbound-method -- the proxy calls it on the resolver
    resolver.resolve = new Proxy(resolver.resolve, {
      apply: (resolve, _this, request: unknown[]) => {
        const rendering = this.currentRendering;
        if (!rendering) {
          return resolve.apply(resolver, request);
        }
        return (async () => resolve.apply(resolver, request))().catch((error: unknown) => {
          rendering.failure = new TemplateError(request[0], error);
          throw error;
        });
      },
    });
  }

  /**
   * Adds a plugin that stops blank emails to a transporter. Plugins of the step `stream` run after all that can render,
   * including the application's.
   */
  private addBlankEmailGuard(transporter: Transporter | undefined): void {
    if (!transporter?.use || this.guardedTransporters.has(transporter)) {
      return;
    }
    this.guardedTransporters.add(transporter);
    transporter.use('stream', ({ data }, done) => {
      const rendering = this.currentRendering;
      const problem = rendering && this.explainBlankBody(data, rendering, transporter);
      if (!rendering || !problem) {
        return done();
      }
      rendering.failure = new TemplateError(templateName(data), problem);
      return done(rendering.failure);
    });
  }

  /** Explains why an email with a template would be blank. Returns undefined if it may be sent. */
  private explainBlankBody(
    mail: MailerOptions,
    { givenHtml }: RenderingState,
    { transporter }: Transporter,
  ): string | undefined {
    // An empty result counts, because an adapter needs a template even for an email that only has a subject.
    const isRendered = typeof mail['html'] === 'string' && mail['html'] !== givenHtml;
    if (isRendered || !templateName(mail) || bodyOptions.some((name) => hasContent(mail[name]))) {
      return undefined;
    }
    if (!mail['template']) {
      return 'the text template is missing or empty, so the email would be blank.';
    }
    const { adapter, resolver }: TemplateSettings = settingsOf(this.mailer).template ?? {};
    // An adapter of the application may leave a template to the provider. The mailer's own adapters never do.
    const mustRender = resolver || adapter?.config?.inlineCssEnabled !== undefined;
    if (!mustRender && !plainTransports.includes(transporter?.name ?? '')) {
      return undefined;
    }
    if (adapter) {
      return (
        'the adapter has returned no HTML, so the email would be blank. Check that the stylesheets of the template can be ' +
        'loaded, because version 1 of @nestjs-modules/mailer hides errors of inlining CSS.'
      );
    }
    return 'nothing has rendered it, so the email would be blank. Set template.adapter in MailerModule, or return html or text.';
  }
}

/** Returns the name of an email's HTML or text template, if it has one. */
const templateName = (mail: MailerOptions): unknown => mail['template'] || mail['textTemplate'];

const isPromise = (value: unknown): value is Promise<unknown> =>
  typeof (value as Promise<unknown> | undefined)?.then === 'function';

/** Whether a body or a list of alternatives is not empty. */
function hasContent(value: unknown): boolean {
  return Array.isArray(value) ? value.length > 0 : Boolean(value);
}
