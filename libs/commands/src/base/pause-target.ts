import { type ListedHandler, type PauseTarget, read } from '../../../operations/src';
import { matchChoice, didYouMean } from '../../../options/src';
import { everyChannel, InvalidRequestError } from '../../../queue/src';

/** The argument and flags of `pause` and `resume`. The argument is a channel or a handler. */
export interface PauseArguments {
  readonly argument: string | undefined;
  readonly lane?: string;
  readonly handler?: string;
  readonly all?: boolean;
}

/** The channels and handlers that the argument of `pause` and `resume` can name. */
export interface KnownNames {
  readonly channels: readonly string[];
  readonly handlers: readonly ListedHandler[];
}

/**
 * Resolves the arguments of `pause` or `resume` to a channel and a lane. A channel takes precedence over a handler of
 * the same name.
 *
 * @throws InvalidRequestError if the arguments contradict each other or name no single handler. The operations validate
 *   the rest.
 */
export async function resolvePauseTarget(
  { argument, lane, handler, all }: PauseArguments,
  known: () => Promise<KnownNames>,
): Promise<PauseTarget> {
  if (all && argument !== undefined) throw new InvalidRequestError('all', 'and a channel cannot be combined');
  if (handler !== undefined) {
    if (all || lane !== undefined) {
      throw new InvalidRequestError('handler', `and --${all ? 'all' : 'lane'} cannot be combined`);
    }
    const { handlers } = await known();
    const rule = `must be the name of a handler${didYouMean(handler, distinctNames(handlers))}. A handler is known once its application has started`;
    return pickHandler(handlersNamed(handler, handlers), argument) ?? read.refuse('handler', rule);
  }
  const target = { channel: all ? everyChannel : (argument ?? ''), ...(lane !== undefined && { lane }) };
  const name = argument ?? lane;
  const isComplete = target.channel === everyChannel || (argument !== undefined && lane !== undefined);
  if (isComplete || name === undefined) return target;
  const { channels, handlers } = await known();
  if (argument !== undefined && matchChoice(argument, channels) !== undefined) return target;
  return pickHandler(handlersNamed(name, handlers)) ?? target;
}

/** Returns the distinct names of these handlers. */
export const distinctNames = (handlers: readonly ListedHandler[]): string[] => [
  ...new Set(handlers.map(({ name }) => name)),
];

/** Returns the handlers with the name that the user has typed. */
function handlersNamed(typedName: string, handlers: readonly ListedHandler[]): ListedHandler[] {
  const name = matchChoice(typedName, distinctNames(handlers));
  return handlers.filter((each) => each.name === name);
}

/**
 * Picks the handler to pause or resume among those of one name, since an email handler may share its name with another
 * handler.
 *
 * @throws InvalidRequestError if `channel` is needed and missing, or has no such handler
 */
function pickHandler(handlers: readonly ListedHandler[], channel?: string): PauseTarget | undefined {
  const [first] = handlers;
  if (!first) return undefined;
  const channels = handlers.map((each) => each.channel);
  if (channel === undefined && handlers.length > 1) {
    const forms = channels.map((each) => `"${each} --handler ${first.name}"`).join(' or ');
    throw new InvalidRequestError('channel', `must be given, because two handlers have this name. Write ${forms}`);
  }
  const handler =
    channel === undefined ? first : handlers.find((each) => each.channel === matchChoice(channel, channels));
  if (!handler) throw new InvalidRequestError('channel', `does not fit: ${first.name} is in ${channels.join(' and ')}`);
  return { channel: handler.channel, lane: handler.name };
}
