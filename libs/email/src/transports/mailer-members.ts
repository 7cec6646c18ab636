import type { MailerOptions } from '../transport';

/*
 * Reads the private members of `MailerService` and of nodemailer's transporter. A wrapper has none of them, and a
 * generated mock has a function under every name, so only objects count.
 */

type Member = Record<string, any>;

/** The options of `MailerModule` that are used here. */
export interface MailerSettings {
  readonly defaults?: MailerOptions;
  readonly template?: Member;
  readonly sendTimeout?: number;
  readonly suppress?: unknown;
  readonly intercept?: unknown;
}

/** Returns a member of a mailer or transporter if it is an object. */
export function memberOf(owner: object | undefined, name: string): Member | undefined {
  const value: unknown = (owner as Member | undefined)?.[name];
  return typeof value === 'object' && value !== null ? value : undefined;
}

export const settingsOf = (mailer: object): MailerSettings => memberOf(mailer, 'mailerOptions') ?? {};

/** Returns the transporter with which a `MailerService` sends these options. */
export const transporterFor = (mailer: object, mail: MailerOptions): Member | undefined =>
  memberOf(mailer, 'transporters')?.['get']?.(mail['transporterName']) ?? memberOf(mailer, 'transporter');

/** Counts the default transporter and the named ones of a `MailerService`. */
export const countTransporters = (mailer: object): number =>
  (memberOf(mailer, 'transporter') ? 1 : 0) + (memberOf(mailer, 'transporters')?.['size'] ?? 0);
