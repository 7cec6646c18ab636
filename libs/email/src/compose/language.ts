/** Returns the canonical language tag: `pt_br` and `pt_BR.UTF-8` become `pt-BR`. Undefined if the value is no tag. */
export function languageTag(value: unknown): string | undefined {
  if (typeof value !== 'string') return undefined;
  const tag = value.trim().replace(/\..*/, '').replaceAll('_', '-');
  try {
    return /^[a-z]{2,3}(?:-|$)/i.test(tag) ? new Intl.Locale(tag).baseName : undefined;
  } catch {
    return undefined;
  }
}

/** Returns the language tags to look for, closest first: `zh-TW` gives `zh-TW`, `zh-Hant` and `zh`. */
export function fallbackLanguages(tag: string | undefined): string[] {
  if (tag === undefined) return [];
  const { language, script, region } = new Intl.Locale(tag).maximize();
  const regional = new Intl.Locale(tag).region ? [`${language}-${region}`] : [];
  return [...new Set([tag, ...regional, `${language}-${script}`, language])];
}

/** Returns a language's writing direction by its script, because `Intl.Locale#getTextInfo` is missing in Node 20. */
export const writingDirection = (tag: string): 'ltr' | 'rtl' =>
  /^(?:Adlm|Arab|Hebr|Nkoo|Rohg|Syrc|Thaa)$/.test(new Intl.Locale(tag).maximize().script ?? '') ? 'rtl' : 'ltr';
