/*
 * What the libraries know about the emails of `EmailQueue`. The triggers on `deliveries` spell their destination too,
 * so these names can't change.
 */

/** The type of a queued email's event. */
export const queuedEmailType = 'email_queue:mail';

/** The name of the built-in handler that sends queued emails. */
export const queuedEmailHandler = 'email-queue';

/** The reason with which a queued email is skipped after its `expiresAt`. */
export const emailExpiredReason = 'email_expired';

/** Returns the subject of a queued email's event, given the HMAC of its first address in hexadecimal. */
export const addressSubject = (digest: string): string => `email-to:${digest}`;

/** Whether a subject is a result of {@link addressSubject}, which says nothing to a reader. */
export const isAddressSubject = (subject: string): boolean => /^email-to:[0-9a-f]{24}$/.test(subject);

/** Returns SQL for what tells a queued email from others to the same address, given the SQL of its payload. */
export const queuedEmailLabelSql = (payload: string): string =>
  `coalesce(${payload}->>'group', ${payload}->>'template')`;

/** What only a process with the keys of `EmailQueue` can do. */
export interface QueuedEmailAccess {
  /** Returns the subjects under which emails to the address in a text are stored: one for each key, or none. */
  subjectsOf(text: string): string[];
  /** The sender of the emails that have none. Processes report it, since they all take from the same queue. */
  readonly defaultSender: string | undefined;
  /**
   * Decrypts the recipients of an event's email. Returns undefined if the email was deleted.
   *
   * @throws SealBrokenError
   */
  readRecipients(eventId: string): Promise<RecipientLists | undefined>;
  /** Decrypts the emails that have not been sent, oldest first. */
  readAll(): Promise<Record<string, any>[]>;
}

/** The recipients of a queued email, by the option of `sendMail` that names them. */
export type RecipientLists = Readonly<Record<'to' | 'cc' | 'bcc' | 'envelope', readonly string[]>>;
