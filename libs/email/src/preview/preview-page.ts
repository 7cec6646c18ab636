import { escapeExpression as escaped } from 'handlebars';
import type { Message } from '../compose/composer';

/** The example message of one kind in one language, for the preview page. */
export interface Preview {
  readonly kind: string;
  readonly language: string;
  readonly message: Message;
}

/** The CSS of the preview page. */
const previewCss = `
:root { color-scheme: light dark; font: 15px/1.5 system-ui, sans-serif; }
body { margin: 0; display: grid; grid-template-columns: 14rem minmax(0, 1fr); }
nav { position: sticky; top: 0; box-sizing: border-box; max-height: 100vh; overflow: auto; padding: 1.5rem; }
nav a { display: block; padding: 0.15rem 0; }
h1 { margin: 0 0 0.75rem; font-size: 1.15rem; }
section { padding: 1.5rem 1.5rem 2rem 0; }
h2 { margin: 0; font-size: 1.15rem; }
section > p { margin: 0.25rem 0 0.75rem; }
.halves { display: grid; grid-template-columns: minmax(0, 3fr) minmax(0, 2fr); gap: 1rem; }
h3 { margin: 0 0 0.25rem; font-size: 0.85rem; }
iframe, pre { box-sizing: border-box; width: 100%; height: 38rem; margin: 0; border: 1px solid #8886; border-radius: 6px; }
iframe { background: white; }
pre { padding: 1rem; overflow: auto; white-space: pre-wrap; overflow-wrap: anywhere; font-size: 13px; }
@media (max-width: 60rem) { body, .halves { display: block; } nav { position: static; } section { padding: 1rem; } }`;

/** Returns the HTML id of a preview's section, which the navigation links to. */
const sectionId = ({ kind, language }: Preview): string => escaped(`${kind}.${language}`);
/** Returns the escaped heading of a preview's section. */
const sectionTitle = ({ kind, language }: Preview): string => escaped(`${kind} (${language})`);

/** Renders one preview: its sender and subject, and its HTML next to its text. */
function renderSection(preview: Preview): string {
  const { from, subject, html, text } = preview.message;
  const frame = `<iframe sandbox title="${sectionTitle(preview)}" srcdoc="${escaped(html)}"></iframe>`;
  return `<section id="${sectionId(preview)}">
<h2>${sectionTitle(preview)}</h2>
<p>From: <bdi>${escaped(from.name)}</bdi> &lt;${escaped(from.address)}&gt;<br>Subject: <strong dir="auto">${escaped(subject)}</strong></p>
<div class="halves">
<div><h3>HTML</h3>${html ? frame : '<p>No HTML version.</p>'}</div>
<div><h3>Text</h3>${text ? `<pre dir="auto" tabindex="0">${escaped(text)}</pre>` : '<p>No text version.</p>'}</div>
</div>
</section>`;
}

/** Renders a page without scripts that shows each message in a sandboxed frame, next to its text. */
export const renderPreviewPage = (previews: readonly Preview[]): string => `<!DOCTYPE html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Email preview</title>
<style>${previewCss}</style>
</head>
<body>
<nav><h1>Email preview</h1>${previews.map((preview) => `<a href="#${sectionId(preview)}">${sectionTitle(preview)}</a>`).join('')}</nav>
<main>${previews.map(renderSection).join('\n')}</main>
</body>
</html>
`;
