/** The words for a `Reason`. Without a headline, the kind of the situation supplies one. */
export interface Wording {
  /** What is wrong, without a full stop. */
  readonly headline?: string;
  /** Whole sentences that follow the headline. */
  readonly details?: string;
  readonly advice?: string | null;
}

/** Words a problem that a channel or the application has described. Its first sentence serves as the headline. */
export function wordReport(problem: string, advice: string | null): Wording {
  const [first, ...others] = problem.split(/\n|(?<=\.) (?=[A-Z])/);
  return { headline: first!.replace(/\.$/, ''), details: others.join(' '), advice };
}
