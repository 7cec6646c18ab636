import { heading, html } from '../../../../pages/src';
import type { PageContent, View } from '../view/view';

/** The HTTP status and the texts of an error page. */
export interface Problem {
  readonly status: number;
  readonly title: string;
  readonly text: string;
  /** Whether it helps to load the page again. */
  readonly canReload: boolean;
}

/** Renders an error page. The script also copies its heading into a page that is open when the problem begins. */
export const problemPage = (view: View, { title, text, canReload }: Problem): PageContent => ({
  title,
  problem: title.charAt(0).toLowerCase() + title.slice(1),
  refresh: canReload ? 5_000 : undefined,
  main: html`<section class="card situation">
    ${heading({
      title,
      details: [text],
      actions: canReload
        ? html`<a class="button key" href="">Try again</a>`
        : html`<a class="button" href="${view.root}now">Back to the dashboard</a>`,
      isLive: true,
    })}
  </section>`,
});

/** Renders the form that asks for an access token, because browsers don't send a bearer token by themselves. */
export const signInPage = (view: View): PageContent => ({
  title: 'Sign in',
  isBare: true,
  main: html`<div class="card alone">
    <h1>Sign in</h1>
    <p>Paste an access token of the application’s API. It stays in this browser until you close it.</p>
    <form method="post" action="${view.root}sign-in" data-sign-in>
      <input type="hidden" name="token" value="${view.token}" />
      <input type="hidden" name="back" value="${view.here}" />
      <label class="field">Access token <input type="password" name="access" autocomplete="off" required /></label>
      <button class="key">Open the dashboard</button>
    </form>
  </div>`,
});
