import { ServedPage, textOf } from '../../support/operators/served-page';

export const linksOf = ({ html, url }: Pick<ServedPage, 'html' | 'url'>): { text: string; url: URL }[] =>
  [...html.matchAll(/<a\b[^>]*?href="([^"]*)"[^>]*>(.*?)<\/a\s*>/gs)].map(([, href, text]) => ({
    // Times are no counts.
    text: textOf(text!.replaceAll(/<(time|title).*?<\/\1>/gs, '')),
    url: new URL(href!.replaceAll('&amp;', '&'), url),
  }));

/** The failures that a problem or an outage counts in its text, each with the list that it links to. */
const statedFailuresOf = ({ html, url }: ServedPage): ReturnType<typeof linksOf> =>
  (html.match(/<div class="heading">.*?<div class="slot"|<li>\s*<span.*?<\/li>/gs) ?? []).flatMap((part) => {
    const said = /(\d+) deliver(?:y|ies) failed/.exec(textOf(part))?.[1];
    const lists = linksOf({ html: part, url }).filter((link) => /messages\?.*status=failed/.test(link.url.href));
    return lists.filter(({ text }) => said && !text.startsWith('See all')).map((link) => ({ ...link, text: said! }));
  });

/** Of all pages of a list. */
export async function idsOn(page: ServedPage): Promise<string[]> {
  const ids = [...page.html.matchAll(/data-row="([^"]*)"/g)].map(([, id]) => id!);
  return page.html.includes('rel="next"') ? [...ids, ...(await idsOn(await page.follow(/^(Older|Later)$/)))] : ids;
}

/**
 * Visits every page that links lead to.
 *
 * @param withTabs the lists whose tabs are followed too
 * @returns the linked numbers of deliveries, each with the number of rows that it opens
 */
export async function followNumbers(
  root: string,
  withTabs: RegExp,
): Promise<{ where: string; said: number; found: number }[]> {
  const opened = new Map<string, { page: ServedPage; rows?: number }>();
  const open = async (url: string) =>
    opened.get(url) ?? opened.set(url, { page: await ServedPage.open(url) }).get(url)!;
  const numbers = [];
  const toVisit = new Set([`${root}now`]);
  for (const address of toVisit) {
    const { page } = await open(address);
    expect([address, page.status]).toEqual([address, 200]);
    for (const { text, url } of [...linksOf(page), ...statedFailuresOf(page)]) {
      url.searchParams.sort();
      const path = url.href.replace(root, '');
      // Other periods and single deliveries have no further counts.
      if (!url.href.startsWith(root) || /^messages\/|#|[?&](window|after)=/.test(path)) continue;
      const said = /(?:^|\s)(\d+)(?:\s(?!receivers|handlers)|$)/.exec(text)?.[1];
      if (!path.startsWith('messages?')) toVisit.add(url.href);
      if (!path.startsWith('messages') || said === undefined) continue;
      // The tabs of a list lead to lists with the same tabs.
      if (!address.startsWith(`${root}messages`) && withTabs.test(path)) toVisit.add(url.href);
      const list = await open(url.href);
      list.rows ??= (await idsOn(list.page)).length;
      numbers.push({
        where: `${address.replace(root, '')}: "${text}" opens ${path}`,
        said: Number(said),
        found: list.rows,
      });
    }
  }
  return numbers;
}
