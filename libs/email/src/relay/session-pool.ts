import type { Session } from './session';

/**
 * How long an idle SMTP session stays open. Some relays close it after 10 s, so closing it earlier avoids a failed
 * attempt.
 */
const idleTimeout = 5_000;
/** How many messages an SMTP session sends before it is closed, because relays limit that. This is nodemailer's default. */
const mostMessages = 100;

/**
 * Reuses SMTP sessions for a few seconds, since TLS and a login cost more than a message. It never makes a message
 * wait.
 */
export class SessionPool {
  /** All sessions of the pool, with the number of messages that each has handled. */
  private readonly all = new Map<Session, number>();
  /** The idle sessions, with the timer that closes each. */
  private readonly idle = new Map<Session, NodeJS.Timeout>();

  constructor(private readonly newSession: () => Session) {}

  /** Adds a session that isn't connected yet to the pool, and returns it. */
  create(): Session {
    for (const session of this.all.keys()) if (!session.isOpen) this.all.delete(session);
    const session = this.newSession();
    this.all.set(session, 0);
    return session;
  }

  /** Takes a connected session out of the idle ones, if there is one. */
  take(): Session | undefined {
    for (const [session, timer] of this.idle) {
      clearTimeout(timer);
      this.idle.delete(session);
      if (session.isOpen) return session;
    }
    return undefined;
  }

  /** Makes a session idle after a message, or closes it if it has reached its limit of messages. */
  giveBack(session: Session): void {
    if (!session.isOpen) return;
    const messages = this.all.get(session)! + 1;
    this.all.set(session, messages);
    if (messages >= mostMessages) return session.quit();
    const quit = (): void => {
      this.idle.delete(session);
      session.quit();
    };
    this.idle.set(session, setTimeout(quit, idleTimeout).unref());
  }

  /** Drops the connection of every session, idle or not. */
  close(): void {
    for (const session of this.all.keys()) session.close();
  }
}
