import type { Resolver } from '../resolve';

/**
 * What a scripted resolver answers for a host name: its addresses, an error, or a function that is called with the
 * number of each query.
 */
export type ScriptedAnswer = readonly string[] | Error | ((question: number) => Promise<readonly string[]>);

/** A fake DNS resolver for tests, which records its queries and whose answers can be changed. */
export interface ScriptedResolver extends Resolver {
  /** The names that were queried, in order. */
  readonly asked: string[];
  /** Changes the response for a name. */
  answer(hostname: string, answer: ScriptedAnswer): void;
}

/** A resolver for tests. It knows only the given names, and rejects others with `ENOTFOUND`. */
export function scriptedResolver(script: Readonly<Record<string, ScriptedAnswer>> = {}): ScriptedResolver {
  const answers = new Map(Object.entries(script));
  const queryCounts = new Map<string, number>();
  const asked: string[] = [];
  const resolve = async (hostname: string): Promise<readonly string[]> => {
    asked.push(hostname);
    const question = (queryCounts.get(hostname) ?? 0) + 1;
    queryCounts.set(hostname, question);
    const answer = answers.get(hostname) ?? Object.assign(new Error('no such name'), { code: 'ENOTFOUND' });
    if (answer instanceof Error) {
      throw answer;
    }
    return typeof answer === 'function' ? await answer(question) : answer;
  };
  return Object.assign(resolve, {
    asked,
    answer: (hostname: string, answer: ScriptedAnswer): void => {
      answers.set(hostname, answer);
    },
  });
}
