import type { DiscoveryService } from '@nestjs/core';
import { formatForError } from '../../../../options/src';
import { ChannelDefinitionError } from '../../core/errors';

/** Nest's wrapper around a provider or controller, as `DiscoveryService` returns it. */
export type ProviderWrapper = ReturnType<DiscoveryService['getProviders']>[number];

/**
 * Whether Nest has called a provider's constructor or factory. Until then, its `instance` is missing, or is a
 * placeholder that Nest discards.
 */
export const isCreated = ({ metatype, initTime }: ProviderWrapper): boolean => !metatype || initTime !== undefined;

/** The last sentence of the messages about an event that was recorded too early in the start. */
const recordLaterAdvice = 'Record it in onApplicationBootstrap instead.';

/**
 * Guards against losing deliveries for events that are recorded while Nest is still creating providers, as by an async
 * factory. Some channels may not exist yet at that time.
 */
export class EarlyEvents {
  /** Functions that each return the name of a channel or handler that Nest has not created yet, if there is one. */
  private readonly missingProviderFinders: (() => string | undefined)[] = [];
  /** For each type of event that was recorded during startup, the channels and handlers that its first one reached. */
  private readonly receiversByType = new Map<string, readonly string[]>();

  /**
   * Adds a check that must pass before an event can be recorded during startup.
   *
   * @param findMissing returns the name of a provider that would get events, but that Nest has not created yet
   */
  require(findMissing: () => string | undefined): void {
    this.missingProviderFinders.push(findMissing);
  }

  /**
   * Accepts an event that is recorded during startup, unless a known channel or handler would miss it.
   *
   * @param receivers the channels and handlers that were asked for their deliveries
   * @throws ChannelDefinitionError
   */
  admit(type: string, receivers: readonly string[]): void {
    const [missing] = this.missingProviderFinders.flatMap((find) => find() ?? []);
    if (missing !== undefined) {
      throw new ChannelDefinitionError(
        `Event ${formatForError(type)} can't be recorded before Nest has created ${missing}, which would get no delivery for it. ${recordLaterAdvice}`,
      );
    }
    if (!this.receiversByType.has(type)) this.receiversByType.set(type, receivers);
  }

  /**
   * Throws if a channel or handler has missed an early event. `admit` can't foresee them all, because a factory may
   * return a channel or handler under any token.
   *
   * @param receiversOf returns the channels and handlers that now get the events of a type
   * @throws ChannelDefinitionError
   */
  refuseMissedEvents(receiversOf: (type: string) => readonly string[]): void {
    for (const [type, reached] of this.receiversByType) {
      const missed = receiversOf(type).filter((name) => !reached.includes(name));
      if (missed.length === 0) continue;
      throw new ChannelDefinitionError(
        `Event ${formatForError(type)} was recorded before a factory had provided ${missed.map((name) => formatForError(name)).join(', ')}, ` +
          `which got no delivery for it. ${recordLaterAdvice}`,
      );
    }
  }
}
