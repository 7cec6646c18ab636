/** The parts of the package that are used here. It includes no types. */
declare module 'mailparser' {
  export function simpleParser(
    source: string | Buffer,
    options: Readonly<Record<string, boolean>>,
  ): Promise<{
    readonly headers: ReadonlyMap<string, unknown>;
    readonly headerLines: readonly { readonly key: string; readonly line: string }[];
    readonly subject?: string;
    readonly messageId?: string;
    readonly text?: string;
    readonly html: string | false;
  }>;
}
