import { BackchannelLogoutOptionsError } from './errors';
import type { GivenKey, SigningKey } from './signing-keys';

/** The type of the option `signingKeys`, which returns the current keys. */
type SigningKeys = () => readonly GivenKey[] | Promise<readonly GivenKey[]>;

/** The options of `BackchannelLogoutModule` that are still accepted for older applications. */
export interface DeprecatedOptions {
  /**
   * Returns the only key, of any supported algorithm. It signs the tokens of all clients.
   *
   * @deprecated Use `signingKeys`.
   */
  readonly signingKey?: () => SigningKey | Promise<SigningKey>;
}

/** The two options that can provide signing keys: the deprecated one and the current one. */
type KeyOptions = DeprecatedOptions & { readonly signingKeys?: SigningKeys };

/** Options in which `signingKeys` is set, either directly or from `signingKey`. */
export type WithSigningKeys<Options> = Options & { readonly signingKeys: SigningKeys };

/** Derives `signingKeys` from `signingKey`, if that is given. */
export function withSigningKeys<Options extends KeyOptions>(options: Options): WithSigningKeys<Options> {
  const { signingKey } = options;
  if (signingKey === undefined) return options as WithSigningKeys<Options>;
  return { ...options, signingKeys: async () => [await signingKey()] };
}

/**
 * Checks the deprecated option `signingKey`.
 *
 * @throws BackchannelLogoutOptionsError if it is not a function, or is given together with `signingKeys`
 */
export function checkSigningKey({ signingKey, signingKeys }: KeyOptions): void {
  if (signingKey === undefined || (typeof signingKey === 'function' && signingKeys === undefined)) return;
  throw new BackchannelLogoutOptionsError(
    "BackchannelLogoutModule: signingKey must be a function, and can't be combined with signingKeys. Set only signingKeys.",
  );
}
