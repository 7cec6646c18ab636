import { BackchannelLogoutOptionsError } from './errors';
import type { GivenKey, SigningKey } from './signing-keys';

type SigningKeys = () => readonly GivenKey[] | Promise<readonly GivenKey[]>;

export interface DeprecatedOptions {
  /**
   * Returns the only key, of any supported algorithm. It signs the tokens of all clients.
   *
   * @deprecated Use `signingKeys`.
   */
  readonly signingKey?: () => SigningKey | Promise<SigningKey>;
}

type Keys = DeprecatedOptions & { readonly signingKeys?: SigningKeys };

export type WithSigningKeys<Options> = Options & { readonly signingKeys: SigningKeys };

/** Derives `signingKeys` from `signingKey`, if that is given. */
export function withSigningKeys<Options extends Keys>(options: Options): WithSigningKeys<Options> {
  const { signingKey } = options;
  if (signingKey === undefined) return options as WithSigningKeys<Options>;
  return { ...options, signingKeys: async () => [await signingKey()] };
}

/** @throws BackchannelLogoutOptionsError if `signingKey` is not a function, or is given together with `signingKeys` */
export function checkSigningKey({ signingKey, signingKeys }: Keys): void {
  if (signingKey === undefined || (typeof signingKey === 'function' && signingKeys === undefined)) return;
  throw new BackchannelLogoutOptionsError(
    "BackchannelLogoutModule: signingKey must be a function, and can't be combined with signingKeys. Set only signingKeys.",
  );
}
