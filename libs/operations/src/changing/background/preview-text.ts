import type { OperationPreview } from './operation';

/** How many handlers and channels a sentence names. */
const maxNamedGroups = 20;

/**
 * Lists what a bulk operation would change, such as `3 of the handler crm, 2 of the channel webhooks`. Undefined if the
 * preview has no groups.
 */
export function groupsText({ groups = [], count, capped }: OperationPreview): string | undefined {
  if (groups.length === 0) return undefined;
  const named = groups.slice(0, maxNamedGroups);
  const parts = named.map(({ channel, handler, count: size }) => {
    const owner = handler === null ? `channel ${channel}` : `handler ${handler}`;
    return `${size} of the ${owner}`;
  });
  const hasOthers = capped || named.reduce((sum, group) => sum + group.count, 0) < count;
  return [...parts, ...(hasOthers ? ['and others'] : [])].join(', ');
}
