import type { Session } from './session';

/**
 * How long an idle SMTP session stays open. Some relays close it after 10 s, so closing it earlier avoids a failed
 * attempt.
 */
const idleTimeoutMs = 5_000;
/** How many messages one SMTP session may send, because relays limit that. This is nodemailer's default. */
const maxMessagesPerSession = 100;

/**
 * Reuses SMTP sessions for a few seconds, since TLS and a login cost more than a message. It never makes a message
 * wait.
 */
export class SessionPool {
  /** All sessions of the pool, with the number of messages that each has handled. */
  private readonly messageCounts = new Map<Session, number>();
  /** The idle sessions, with the timer that closes each. */
  private readonly idleTimers = new Map<Session, NodeJS.Timeout>();

  constructor(private readonly newSession: () => Session) {}

  /** Adds a session that isn't connected yet to the pool, and returns it. */
  create(): Session {
    for (const session of this.messageCounts.keys()) if (!session.isOpen) this.messageCounts.delete(session);
    const session = this.newSession();
    this.messageCounts.set(session, 0);
    return session;
  }

  /** Takes a connected session out of the idle ones, if there is one. */
  takeIdle(): Session | undefined {
    for (const [session, timer] of this.idleTimers) {
      clearTimeout(timer);
      this.idleTimers.delete(session);
      if (session.isOpen) return session;
    }
    return undefined;
  }

  /** Makes a session idle after a message, or closes it if it has reached its limit of messages. */
  release(session: Session): void {
    if (!session.isOpen) return;
    const messages = this.messageCounts.get(session)! + 1;
    this.messageCounts.set(session, messages);
    if (messages >= maxMessagesPerSession) return session.quit();
    const quit = (): void => {
      this.idleTimers.delete(session);
      session.quit();
    };
    this.idleTimers.set(session, setTimeout(quit, idleTimeoutMs).unref());
  }

  /** Drops the connection of every session, idle or not. */
  close(): void {
    for (const session of this.messageCounts.keys()) session.close();
  }
}
