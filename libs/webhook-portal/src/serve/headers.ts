/**
 * The response headers of all pages. They are set last, so that they replace those of Helmet.
 *
 * @param ancestors origins that may embed the pages
 */
export const pageHeaders = (ancestors: readonly string[]): Readonly<Record<string, string>> => ({
  'Content-Type': 'text/html; charset=utf-8',
  'Content-Security-Policy': [
    "default-src 'none'",
    "style-src 'self'",
    "script-src 'self'",
    "img-src 'self'",
    "connect-src 'self'",
    "form-action 'self'",
    "base-uri 'none'",
    `frame-ancestors ${ancestors.length > 0 ? ancestors.join(' ') : "'none'"}`,
  ].join('; '),
  // The address contains the link, so other sites must not learn it.
  'Referrer-Policy': 'same-origin',
  'X-Content-Type-Options': 'nosniff',
  'X-Robots-Tag': 'noindex',
});

/** The response headers of a static file with this content type. */
export const assetHeaders = (type: string): Readonly<Record<string, string>> => ({
  'Content-Type': type,
  // The name changes with the content.
  'Cache-Control': 'public, max-age=31536000, immutable',
  // A sandboxed frame counts as another site.
  'Cross-Origin-Resource-Policy': 'cross-origin',
  // An SVG that is opened by itself must not run scripts.
  'Content-Security-Policy': "default-src 'none'; style-src 'unsafe-inline'",
  'X-Content-Type-Options': 'nosniff',
});

/** The response headers of a file that the visitor downloads. */
export const downloadHeaders: Readonly<Record<string, string>> = {
  'X-Content-Type-Options': 'nosniff',
};
