import { Inject, Injectable, type OnApplicationBootstrap, type OnModuleDestroy } from '@nestjs/common';
import { v7 as uuidv7 } from 'uuid';
import { DeliveriesLogger } from '../../../../options/src';
import { latin1HeaderPattern } from '../../../../utils/src';
import type { Catalog } from '../catalog/event-type';
import type { ExampleRequest } from '../catalog/open-api';
import { WebhookInputError } from '../../core/errors';
import { buildEnvelope } from '../message/envelope';
import { callApplication, FormatError } from './format-error';
import { Formats, type FormatTarget } from './formats';
import { mergeHeaders } from './merge-headers';
import { optionsToken } from '../../core/tokens';

/** The time of all examples, in ms since 1970. */
const exampleTime = Date.parse('2026-01-31T12:00:00.000Z');

/** The fixed id of the message and the endpoint in all examples. */
const exampleUuid = uuidv7({ msecs: exampleTime, random: new Uint8Array(16) });

const exampleEndpoint = { id: exampleUuid, tenant: 'example', url: 'https://example.com/webhooks' };

const exampleSecret = 'example-secret';

/**
 * The delay before the examples are rendered again for comparison. It is over a second, so that a body with the current
 * time differs even if it counts whole seconds.
 */
const secondRenderingDelayMs = 1_100;

/**
 * Renders the catalogue's examples with the application's formats: for the documentation of events, as a check after
 * the start, and to try a new secret.
 */
@Injectable()
export class FormatExamples implements OnApplicationBootstrap, OnModuleDestroy {
  private readonly eventTypes: Catalog;
  /** The timer of the second rendering after the start. */
  private comparisonTimer: NodeJS.Timeout | undefined;

  constructor(
    private readonly formats: Formats,
    @Inject(optionsToken) options: { readonly eventTypes?: Catalog },
  ) {
    this.eventTypes = options.eventTypes ?? {};
  }

  /** Returns the request that the default format, if there is one, makes for an event type's example. */
  exampleRequest(type: string): ExampleRequest | undefined {
    const name = this.formats.defaultName;
    if (name === undefined) return undefined;
    const body = this.renderExampleBody(name, type);
    const headers = Object.entries(this.renderExampleHeaders(name, type, { body: body ?? '' }) ?? {});
    const names = headers.map(([header]) => header).filter((header) => !/^(content-type|user-agent)$/i.test(header));
    return {
      body: this.formats.has(name, 'body') ? (body ?? null) : undefined,
      contentType: headers.find(([header]) => /^content-type$/i.test(header))?.[1] ?? 'application/json',
      headerNames: this.formats.has(name, 'headers') ? names : undefined,
    };
  }

  /**
   * Refuses a secret with which the endpoint's format could make no request, because it sends the secret as a header. A
   * format that only signs with it takes any text.
   *
   * @param secret undefined if it was generated
   * @throws WebhookInputError
   */
  checkSecret(endpoint: Omit<FormatTarget, 'id'>, secret: string | undefined): void {
    const name = endpoint.format?.name;
    if (name === undefined || secret === undefined || latin1HeaderPattern.test(secret)) return;
    const worksWith = (tried: string): boolean =>
      Object.keys(this.eventTypes).some((type) => {
        const body = unlessFormatFails(() => this.formatExample(name, type, endpoint)?.body()) ?? '';
        return this.renderExampleHeaders(name, type, { body, secret: tried, endpoint }) !== undefined;
      });
    if (worksWith(secret) || !worksWith(exampleSecret)) return;
    const rule = 'one line without characters such as € or emoji, because it is sent in a header';
    throw new WebhookInputError('secret', rule, 'secret');
  }

  /** Logs each format whose body differs between two calls, because its retries would not repeat the first attempt. */
  onApplicationBootstrap(): void {
    const types = Object.keys(this.eventTypes);
    const names = this.formats.names.filter((name) => this.formats.has(name, 'body'));
    if (names.length === 0) return;
    const firstRenderings = names.map((name) => ({
      name,
      bodies: types.map((type) => this.renderExampleBody(name, type)),
    }));
    const compare = (): void => {
      for (const { name, bodies } of firstRenderings) {
        const changedType = types.find((type, index) => this.renderExampleBody(name, type) !== bodies[index]);
        if (changedType === undefined) continue;
        new DeliveriesLogger('Webhooks').error(
          `endpoints.formats.${name}.body returned two different bodies for the example of ${changedType}, so a retry differs from ` +
            "the first attempt. Use the message's createdAt and id instead of the current time or random values.",
        );
      }
    };
    this.comparisonTimer = setTimeout(compare, secondRenderingDelayMs).unref();
  }

  onModuleDestroy(): void {
    clearTimeout(this.comparisonTimer);
  }

  private renderExampleBody(name: string, type: string): string | undefined {
    return unlessFormatFails(() => this.formatExample(name, type)?.body());
  }

  private renderExampleHeaders(
    name: string,
    type: string,
    { body, secret = exampleSecret, endpoint }: { body: string; secret?: string; endpoint?: Partial<FormatTarget> },
  ): Record<string, string> | undefined {
    const signing = { body, secret, attempt: 1 };
    return unlessFormatFails(() => mergeHeaders(name, this.formatExample(name, type, endpoint)?.headers(signing)));
  }

  /**
   * Applies the format `name` to the example of an event type.
   *
   * @param endpoint replaces fields of the example's endpoint
   */
  private formatExample(name: string, type: string, endpoint?: Partial<FormatTarget>): ReturnType<Formats['apply']> {
    const json = callApplication(name, () => JSON.stringify(this.eventTypes[type]?.example));
    const body = Buffer.from(buildEnvelope(type, exampleTime, undefined, json));
    return this.formats.apply(
      { ...exampleEndpoint, format: { name, metadata: {} }, ...endpoint },
      { uuid: exampleUuid, kind: type, body },
    );
  }
}

/**
 * Runs `render`, and returns undefined if the format fails. A format may fail for an example and work for real
 * messages, for example because it needs an endpoint's `metadata`.
 */
function unlessFormatFails<T>(render: () => T): T | undefined {
  try {
    return render();
  } catch (error) {
    if (error instanceof FormatError) return undefined;
    throw error;
  }
}
