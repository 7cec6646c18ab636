import type * as OpenTelemetry from '@opentelemetry/api';
import { continueWithoutPackage, isStandaloneCommand } from '../../../../options/src';
import type { Claim, ThrownError } from '../delivery/row';

/** The OpenTelemetry API; undefined if the application has not installed it. */
const api = isStandaloneCommand() ? undefined : loadApi();

/** Loads the optional package `@opentelemetry/api`. */
function loadApi(): typeof OpenTelemetry | undefined {
  try {
    return require('@opentelemetry/api') as typeof OpenTelemetry;
  } catch (error) {
    return continueWithoutPackage('@opentelemetry/api', error);
  }
}

/** The active span as a W3C `traceparent`; null if no span is active. */
export function currentTraceparent(): string | null {
  if (!api) return null;
  const span = api.trace.getSpanContext(api.context.active());
  if (!span || !api.isSpanContextValid(span)) return null;
  return `00-${span.traceId}-${span.spanId}-${span.traceFlags.toString(16).padStart(2, '0')}`;
}

/**
 * The context key with which `suppressTracing` of `@opentelemetry/core` turns tracing off. That package is not a
 * dependency, but equal descriptions give equal keys.
 */
const suppressTracingKey = api?.createContextKey('OpenTelemetry SDK Context Key SUPPRESS_TRACING');

/** Lets `work` add spans to the active trace, but start none. */
export function withoutNewTraces<T>(work: () => T): T {
  if (!api || !suppressTracingKey) return work();
  const active = api.context.active();
  return api.trace.getSpan(active) ? work() : api.context.with(active.setValue(suppressTracingKey, true), work);
}

/**
 * Adds the handler's name to the span of the current attempt. Call it before code of the application can start another
 * span.
 */
export function nameHandlerInSpan(name: string): void {
  api?.trace.getSpan(api.context.active())?.setAttribute('deliveries.handler', name);
}

/** Converts a stored W3C `traceparent` into a link to that span. A missing or malformed one gives no link. */
function toSpanLinks(traceparent: string | null): OpenTelemetry.Link[] {
  const [, traceId, spanId, flags] = /^00-([0-9a-f]{32})-([0-9a-f]{16})-([0-9a-f]{2})$/.exec(traceparent ?? '') ?? [];
  if (traceId === undefined || spanId === undefined || flags === undefined) return [];
  return [{ context: { traceId, spanId, traceFlags: Number.parseInt(flags, 16), isRemote: true } }];
}

/**
 * Runs an attempt in a new span, with a link to the span in which the delivery was recorded. It is not a child of that
 * span: the request ended long before, and a retry may follow days later.
 *
 * @param ending.givenUp resolves if the worker stops waiting for `work`. A span that never ends is never exported
 */
export function inAttemptSpan<Result extends { readonly type: string; readonly kind?: string }>(
  { delivery: { id, channel }, attempt, traceparent }: Claim,
  work: () => Promise<Result>,
  ending: { givenUp(): Promise<Result>; thrown(): ThrownError | undefined },
): Promise<Result> {
  if (!api) return work();
  const { SpanKind, SpanStatusCode, trace } = api;
  const options: OpenTelemetry.SpanOptions = {
    root: true,
    kind: SpanKind.CONSUMER,
    links: toSpanLinks(traceparent),
    attributes: {
      'messaging.system': 'nest-deliveries',
      'messaging.operation.type': 'process',
      'messaging.destination.name': channel,
      'messaging.message.id': id,
      'deliveries.attempt': attempt,
    },
  };
  const span = trace.getTracer('nest-deliveries').startSpan(`process ${channel}`, options);
  // Other packages install the API, even if the application doesn't trace.
  if (span.spanContext() === api.INVALID_SPAN_CONTEXT) return work();
  return api.context.with(trace.setSpan(api.context.active(), span), async () => {
    const working = work();
    const outcome = await Promise.race([working, ending.givenUp()]);
    const thrown = span.isRecording() ? ending.thrown() : undefined;
    if (thrown) span.addEvent('exception', toExceptionAttributes(thrown));
    span.setAttribute('deliveries.outcome', outcome.type);
    if (outcome.type === 'retry' || outcome.type === 'failed') {
      span.setAttribute('error.type', outcome.kind!);
      span.setStatus({ code: SpanStatusCode.ERROR });
    }
    span.end();
    return working;
  });
}

/** Returns the attributes of a span's `exception` event. They reveal no more of the error than the tables store. */
const toExceptionAttributes = ({ class: type, place, details }: ThrownError): OpenTelemetry.Attributes => ({
  'exception.type': type,
  'exception.stacktrace': details?.stack ?? `${type}\n    at ${place}`,
  ...(details?.message !== undefined && { 'exception.message': details.message }),
});
