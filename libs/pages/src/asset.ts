import { createHash } from 'node:crypto';

/** A static file. Its name contains a hash of the content, so that browsers can cache it permanently. */
export interface Asset {
  readonly name: string;
  readonly type: string;
  readonly content: string | Buffer;
}

/** The content type for each file extension that an asset may have. */
const contentTypes = {
  css: 'text/css; charset=utf-8',
  js: 'text/javascript; charset=utf-8',
  svg: 'image/svg+xml',
  png: 'image/png',
  jpg: 'image/jpeg',
  webp: 'image/webp',
} as const;

export type AssetExtension = keyof typeof contentTypes;

export const isAssetExtension = (extension: string): extension is AssetExtension =>
  Object.hasOwn(contentTypes, extension);

/** Creates a static file whose name contains the hash of its content. */
export function asset(name: string, extension: AssetExtension, content: string | Buffer): Asset {
  const hash = createHash('sha256').update(content).digest('hex').slice(0, 12);
  return { name: `${name}-${hash}.${extension}`, type: contentTypes[extension], content };
}
