import type { Type } from '@nestjs/common';
import type { ProviderWrapper } from './early-events';
import { channelOptionsOf, type DeliveryChannelOptions } from './channel.decorator';

/** A class with the options of its `@DeliveryChannel`. */
export interface DecoratedClass {
  readonly target: Type;
  readonly options: DeliveryChannelOptions;
}

/**
 * Returns the channel class of a provider: its own class, its token (`{ provide: TheChannel, useValue }`, as in a test
 * that replaces the channel), or the class of what a factory returned.
 */
export function findChannelClass({ metatype, token, instance }: ProviderWrapper): DecoratedClass | undefined {
  const candidates: unknown[] = [metatype, token, (instance as object | null | undefined)?.constructor];
  for (const target of candidates.filter((candidate): candidate is Type => typeof candidate === 'function')) {
    const options = channelOptionsOf(target);
    if (options !== undefined) return { target, options };
  }
  return undefined;
}
