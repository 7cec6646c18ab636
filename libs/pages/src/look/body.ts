import { isUtf8 } from 'node:buffer';
import { html, type Html, type HtmlValue } from '../html';
import { indentJson } from './indented';

/** The labels and button texts of the view of a message's body. */
export interface BodyTexts {
  readonly label: HtmlValue;
  readonly raw: HtmlValue;
  readonly copy: HtmlValue;
  readonly copied: HtmlValue;
  readonly download: HtmlValue;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Indents JSON, and leaves other text as it is. */
export const readableText = (text: string): string => (isJson(text) ? indentJson(text) : text);

/**
 * Renders a signed message body: indented, raw, and with its exact bytes to copy or download. The bytes are in the
 * download link, because HTML changes line breaks and can't hold every character.
 *
 * @param maxLength the number of characters that are shown
 */
export function bodyView(body: Buffer, texts: BodyTexts, maxLength = Infinity): Html {
  const isText = isUtf8(body);
  const text = body.toString();
  const block = (content: string, label: HtmlValue): Html =>
    html`<pre tabindex="0" role="group" aria-label="${label}">${content.length > maxLength ? `${content.slice(0, maxLength)}…` : content}</pre>`;
  return html`<div class="signed">
    ${isText && block(readableText(text), texts.label)}
    <details ${!isText && html`open`}>
      <summary>${texts.raw}</summary>
      ${block(isText ? text : body.toString('hex').replaceAll(/..(?!$)/g, '$& '), texts.raw)}
    </details>
    <div class="buttons">
      ${isText && html`<button type="button" class="slim" data-copy-body data-copied="${texts.copied}" aria-live="polite" hidden>${texts.copy}</button>`}
      <a class="button slim" download="body" href="data:application/octet-stream;base64,${body.toString('base64')}">${texts.download}</a>
    </div>
  </div>`;
}

/** The CSS of {@link bodyView}. */
export const bodyStyle = `
.signed summary { width: fit-content; padding-block: .25rem; color: var(--dim); cursor: pointer }
.signed details pre { white-space: pre-wrap; word-break: break-all }
.signed .buttons { margin-top: .5rem }
`;
