import type { DiscoveryService } from '@nestjs/core';
import { shown } from '../../../options/src';
import { ChannelDefinitionError, SchemaBehindError } from '../errors';
import { DeliveriesLogger } from '../process/deliveries-logger';

export type Provided = ReturnType<DiscoveryService['getProviders']>[number];

/**
 * Until Nest has called a provider's constructor or factory, its `instance` is missing, or a placeholder that Nest
 * discards.
 */
export const isCreated = ({ metatype, initTime }: Provided): boolean => !metatype || initTime !== undefined;

const advice = 'Record it in onApplicationBootstrap instead.';

/**
 * Events that are recorded while Nest is still creating providers, as by an async factory. Not every channel may exist
 * then.
 */
export class EarlyEvents {
  private readonly finders: (() => string | undefined)[] = [];
  private first: { readonly type: string; readonly receivers: readonly string[] } | undefined;

  /** @param findMissing returns the name of a provider that would get events, but can't be asked for its deliveries yet */
  require(findMissing: () => string | undefined): void {
    this.finders.push(findMissing);
  }

  /**
   * @param receivers the channels and handlers that were asked
   * @throws ChannelDefinitionError
   */
  admit(type: string, receivers: readonly string[]): void {
    const [missing] = this.finders.flatMap((find) => find() ?? []);
    if (missing !== undefined) {
      throw new ChannelDefinitionError(
        `Event ${shown(type)} can't be recorded before Nest has created ${missing}, which would get no delivery for it. ${advice}`,
      );
    }
    this.first ??= { type, receivers };
  }

  /** Reports what `admit` could not foresee: a factory may return a channel or handler under any token. */
  report(receivers: readonly string[]): void {
    const { first } = this;
    const missed = first && receivers.filter((name) => !first.receivers.includes(name));
    if (!first || !missed?.length) return;
    new DeliveriesLogger().warn(
      `Event ${shown(first.type)} was recorded before a factory had provided ${missed.map((name) => shown(name)).join(', ')}, ` +
        `which got no delivery for it. ${advice}`,
    );
  }
}

/**
 * Turns PostgreSQL's error for a missing schema, table or function into advice, for a call before the module has
 * checked its tables.
 */
export function explainMissingTables(error: unknown, schema: string): unknown {
  // Drizzle and Sequelize wrap the driver's error, and Prisma has its code in the message.
  const text = [error, Object(error).cause, Object(error).original]
    .map((each) => `${Object(each).code} ${Object(each).message}`)
    .join(' ');
  if (!/\b(3F000|42P01|42883)\b/.test(text) || !text.includes(schema)) return error;
  return new SchemaBehindError(
    `The tables in schema "${schema}" are missing or outdated, and this call came before DeliveriesModule has started. Factories and ` +
      'the onModuleInit of global modules can run that early. Move the call to onApplicationBootstrap, or run "npx nest-deliveries migrate" first.',
    { cause: error },
  );
}
