import type { Language, PortalTranslation } from './phrases';

/** The application's translations, by canonical language tag. */
export type Translations = Readonly<Record<string, PortalTranslation>>;

/** The ISO 15924 codes of the scripts that are written from right to left. */
const rightToLeftScripts = new Set(['Adlm', 'Arab', 'Hebr', 'Mand', 'Nkoo', 'Rohg', 'Samr', 'Syrc', 'Thaa']);

/** Normalizes a language tag such as `pt-br` or `pt_BR` to `pt-BR`. Returns undefined if the text is not a tag. */
export function canonicalTag(text: string): string | undefined {
  const tag = text.trim().replaceAll('_', '-');
  if (!/^[a-z]{2,3}(-[a-z0-9]{2,8})*$/i.test(tag)) return undefined;
  try {
    return Intl.getCanonicalLocales(tag)[0];
  } catch {
    return undefined;
  }
}

/**
 * Chooses the language of the link, or the first one of the browser that has texts. English always has them.
 *
 * @param accepted the header `Accept-Language`
 */
export function chooseLanguage(
  linked: string | undefined,
  accepted: string | undefined,
  translations: Translations,
): Language {
  const all: Translations & { readonly en: PortalTranslation } = { en: {}, ...translations };
  const offered = Object.keys(all).map((tag) => new Intl.Locale(tag));
  for (const wanted of linked === undefined ? preferredTags(accepted ?? '') : [linked]) {
    const locale = canonicalTag(wanted);
    const best = locale && closestLocale(new Intl.Locale(locale), offered);
    if (!best) continue;
    // `pt-BR` only needs the texts that differ from `pt`.
    const layers = offered
      .filter((candidate) => covers(candidate, best))
      .sort((a, b) => specificity(a) - specificity(b));
    const texts = Object.assign(
      {},
      ...[...layers, best].map((candidate) => all[candidate.toString()]),
    ) as PortalTranslation;
    return { locale, direction: rightToLeftScripts.has(likelyScript(best)) ? 'rtl' : 'ltr', texts };
  }
  return { locale: 'en', direction: 'ltr', texts: all.en };
}

/** Lists the language tags in an `Accept-Language` header, the most preferred first. */
const preferredTags = (accepted: string): string[] =>
  accepted
    .split(',', 20)
    .map((entry) => ({ tag: entry.replace(/;.*/s, ''), weight: Number(/;\s*q=([\d.]+)/.exec(entry)?.[1] ?? 1) }))
    .filter(({ weight }) => weight > 0)
    .sort((a, b) => b.weight - a.weight)
    .map(({ tag }) => tag);

/**
 * Returns the offered locale that fits the wanted one best. The script counts most: readers of `zh-HK` get `zh-TW`
 * rather than `zh`, and those of `zh-CN` never do.
 */
function closestLocale(wanted: Intl.Locale, offered: readonly Intl.Locale[]): Intl.Locale | undefined {
  const score = (candidate: Intl.Locale): number =>
    (likelyScript(candidate) === likelyScript(wanted) ? 100 : 0) +
    (covers(candidate, wanted) ? 1 + specificity(candidate) : 0);
  return offered
    .filter((candidate) => candidate.language === wanted.language && score(candidate) > 0)
    .sort((a, b) => score(b) - score(a))[0];
}

/** Whether a locale includes a more specific one, as `pt` includes `pt-BR`. */
const covers = (wide: Intl.Locale, narrow: Intl.Locale): boolean =>
  wide.language === narrow.language &&
  (wide.script === undefined || wide.script === likelyScript(narrow)) &&
  (wide.region === undefined || wide.region === narrow.region);

/** Scores how specific a locale is. A region counts more than a script. */
const specificity = ({ script, region }: Intl.Locale): number => (script ? 1 : 0) + (region ? 2 : 0);

/** Returns the writing system that a locale names or implies, such as `Hant` for `zh-TW`. */
const likelyScript = (locale: Intl.Locale): string => locale.maximize().script ?? '';
