import { isAccepted } from '../model/answers';
import type { Copy } from '../model/copy';
import { keep } from '../model/customer';
import { must } from '../model/difference';
import type { Endpoint, Exchange } from '../model/endpoint';
import { patience } from '../time';

/** Workers report their attempts by age, which includes real time. Times that are closer than this can't be told apart. */
export const blur = patience;

export const wasAccepted = ({ answer }: Exchange): boolean => isAccepted(answer);

/** A failed test says nothing about an endpoint. */
export const counted = ({ exchanges }: Endpoint): Exchange[] =>
  exchanges.filter((each) => wasAccepted(each) || !each.copy.message.isTest);

export const waitingOf = (copies: readonly Copy[]): number => copies.filter(({ state }) => state === 'waiting').length;

export const missedSince = (copies: readonly Copy[], since: number): number =>
  copies.filter(({ isMissed, endedAt }) => isMissed && endedAt >= since).length;

export function mustLieBetween(what: string, found: number, least: number, most: number): void {
  must(
    found >= least && found <= most,
    `${what}: found ${found}, expected ${least === most ? least : `${least} to ${most}`}.`,
  );
}

/** Clean-up may have deleted those that failed a month ago. */
export const mustCountFailed = (what: string, found: number, copies: readonly Copy[], now: number): void =>
  mustLieBetween(what, found, missedSince(copies, now - keep), missedSince(copies, 0));

/** Whether an error, as operators see it, is this answer. */
export const isErrorOf = (error: string | null, { answer }: Exchange): boolean =>
  answer.status === 'cut' ? !/^\d{3}$/.test(error ?? '') : error === String(answer.status);
