// Validates what a channel declares. Each error begins with the `subject`, which names the channel's class.
import { OptionPath, formatForError } from '../../../../options/src';
import { channelSettings, type ResolvedSettings } from '../../core/options/channel-settings';
import { ChannelDefinitionError, DeliveriesOptionsError } from '../../core/errors';
import type { ResolvedOptions } from '../../core/options/resolved-options';
import type { ChannelHandler } from './channel.decorator';

/** @throws ChannelDefinitionError for a malformed name or a missing method */
export function requireNameAndMethods(subject: string, name: string, instance: ChannelHandler): void {
  if (typeof name !== 'string' || !/^[A-Za-z0-9._:-]{1,160}$/.test(name)) {
    throw new ChannelDefinitionError(
      `${subject}: name must be 1 to 160 of A-Z a-z 0-9 . _ : - and is stored with each delivery; got ${formatForError(name)}. Rename it.`,
    );
  }
  for (const method of ['deliveries', 'send'] as const) {
    if (typeof instance[method] === 'function') continue;
    throw new ChannelDefinitionError(
      `${subject} (channel "${name}") lacks the method ${method}(). Implement the interface ChannelHandler.`,
    );
  }
}

/**
 * Merges the settings of a channel. The option `channels.<name>` overrides the declaration, which overrides the
 * module's defaults.
 */
export function resolveSettings(
  { channels, channelDefaults }: ResolvedOptions,
  subject: string,
  name: string,
  declared: object,
): ResolvedSettings & { readonly maxAge: number } {
  const classPath = new OptionPath(subject, DeliveriesOptionsError);
  const moduleOptionsPath = new OptionPath(
    `DeliveriesModule: channels[${JSON.stringify(name)}]`,
    DeliveriesOptionsError,
  );
  // `hasOwn`, because a channel may have the name of an inherited property, such as `constructor`.
  const overrides = Object.hasOwn(channels, name) ? channels[name] : undefined;
  const classSettings = channelSettings(classPath, declared, { ...channelDefaults, maxAge: undefined }, [
    'name',
    'module',
  ]);
  const settings =
    overrides === undefined ? classSettings : channelSettings(moduleOptionsPath, overrides, classSettings);
  const { maxAge } = settings;
  if (maxAge !== undefined) return { ...settings, maxAge };
  const rule = 'must be the time after which a delivery is no longer worth sending';
  return classPath.at('maxAge').refuse(maxAge, rule, "Write, for example, maxAge: '1d'");
}
