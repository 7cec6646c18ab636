import type * as ClassTransformer from 'class-transformer';
import type { MetadataStorage } from 'class-transformer/types/MetadataStorage';
import { continueWithoutPackage } from '../../../../../options/src';

/** The application's `class-transformer`. */
export interface Transformer {
  readonly api: typeof ClassTransformer;
  /**
   * What its decorators have declared, which it doesn't export. Undefined if they write to another copy of that file,
   * as in a bundle that takes the package's ES modules.
   */
  readonly metadata: MetadataStorage | undefined;
}

/** The result of the first {@link loadTransformer}. */
let loaded: { readonly transformer: Transformer | undefined } | undefined;

/** Returns `class-transformer`, or undefined if it is not installed. Only payloads with class instances need it. */
export function loadTransformer(): Transformer | undefined {
  loaded ??= { transformer: requireTransformer() };
  return loaded.transformer;
}

function requireTransformer(): Transformer | undefined {
  let api: typeof ClassTransformer;
  try {
    api = require('class-transformer') as typeof ClassTransformer;
  } catch (error) {
    return continueWithoutPackage('class-transformer', error);
  }
  return { api, metadata: requireMetadata(api) };
}

function requireMetadata(api: typeof ClassTransformer): MetadataStorage | undefined {
  // oxlint-disable-next-line typescript/no-extraneous-class -- it only carries a decorator
  class Sample {}
  api.Exclude()(Sample);
  try {
    const storage = require('class-transformer/cjs/storage') as { defaultMetadataStorage: MetadataStorage };
    const metadata = storage.defaultMetadataStorage;
    return metadata.getStrategy(Sample) === 'excludeAll' ? metadata : undefined;
  } catch {
    return undefined;
  }
}
