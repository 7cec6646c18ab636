import { bodyStyle } from './body';
import { chartStyle } from './chart.style';
import { partsStyle } from './parts.style';
import { tableStyle } from './table.style';

/**
 * The colors of all pages, for light and dark mode. Text on `background` and `surface` has a contrast of at least
 * 4.5:1.
 */
export const palette = {
  background: ['#fff', '#181b21'],
  surface: ['#f5f6f9', '#101217'],
  text: ['#171b26', '#e9ebf0'],
  dim: ['#596174', '#9fa7b7'],
  border: ['#e2e5ec', '#2c313c'],
  control: ['#868e9f', '#6f7889'],
  accent: ['#2f54c9', '#8fabff'],
  'accent-text': ['#fff', '#101217'],
  bad: ['#bd2530', '#ff8a85'],
  warn: ['#8f5600', '#f0b357'],
  good: ['#14774a', '#53c78a'],
} as const;

/** The CSS custom properties of all pages: colors, fonts and sizes. */
const variablesStyle = `
:root {
  color-scheme: light dark;
${Object.entries(palette)
  .map(([name, [light, dark]]) => `  --${name}: light-dark(${light}, ${dark});\n`)
  .join('')}  --radius: .5rem;
  --font: -apple-system, BlinkMacSystemFont, "Segoe UI", Inter, Roboto, system-ui, sans-serif;
  --mono: ui-monospace, "SF Mono", Menlo, Consolas, "Liberation Mono", monospace;
  --shadow: 0 1px 2px rgb(16 24 40 / .06);
  --text-xs: .75rem;
  --text-s: .8125rem;
  --text-m: .875rem;
  --text-l: 1rem;
  --text-xl: 1.5rem;
  --control-height: 2.25rem;
  --inset: 1.25rem;
}
/* Fingers need larger targets, and iOS zooms into fields with less than 16 px. */
@media (max-width: 40rem) { :root { --text-m: .9375rem; --text-xl: 1.3rem; --control-height: 2.75rem; --inset: 1rem } }
`;

/** The CSS for plain HTML elements, buttons and form fields. */
const elementsStyle = `
*, ::before, ::after { box-sizing: border-box }
[hidden] { display: none !important }
html { -webkit-text-size-adjust: 100% }
body { margin: 0; background: var(--background); color: var(--text); font: var(--text-m)/1.5 var(--font) }
main, .top { max-width: 72rem; margin: auto; padding-inline: 1rem }
main { padding-bottom: 4rem }
main:focus { outline: none }
h1, h2, h3 { margin: 0; font-weight: 600; line-height: 1.3; overflow-wrap: anywhere }
h1 { font-size: var(--text-xl); font-weight: 650; letter-spacing: -.015em }
h2 { font-size: var(--text-l) }
h3 { font-size: var(--text-m) }
b, strong { font-weight: 600 }
p { margin: .5rem 0; overflow-wrap: anywhere }
a { color: var(--accent); text-decoration-color: color-mix(in srgb, currentColor 40%, transparent); text-underline-offset: .2em }
a:hover { text-decoration-color: currentColor }
small, .small { font-size: var(--text-s) }
.dim { color: var(--dim) }
.bad { --tone: var(--bad); color: var(--bad) }
.warn { --tone: var(--warn); color: var(--warn) }
.good { --tone: var(--good); color: var(--good) }
.info { --tone: var(--accent) }
.plain { --tone: var(--dim) }
code, pre { font-family: var(--mono); font-size: var(--text-s); direction: ltr; unicode-bidi: isolate }
code { overflow-wrap: anywhere }
pre { margin: .5rem 0; padding: .75rem 1rem; max-height: 30rem; overflow: auto; border: 1px solid var(--border); border-radius: var(--radius); background: var(--surface); text-align: start }
time { font-variant-numeric: tabular-nums; white-space: nowrap }
:focus-visible { outline: 2px solid var(--accent); outline-offset: 2px }
.only-read { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%); white-space: nowrap }
.skip { position: absolute; top: -10rem; inset-inline-start: 1rem; z-index: 3; padding: .5rem 1rem; background: var(--background) }
.skip:focus { top: .5rem }

button, .button, summary.button {
  display: inline-flex; align-items: center; justify-content: center; gap: .4rem; min-height: var(--control-height); padding: .3rem .85rem;
  border: 1px solid color-mix(in srgb, var(--control) 55%, var(--background)); border-radius: var(--radius); background: var(--background); box-shadow: var(--shadow);
  color: var(--text); font: inherit; font-weight: 550; text-align: center; text-decoration: none; cursor: pointer
}
button:hover, .button:hover { border-color: var(--control); background: var(--surface) }
button.key, .button.key { border-color: var(--accent); background: var(--accent); color: var(--accent-text) }
button.key:hover, .button.key:hover { background: color-mix(in srgb, var(--accent) 85%, var(--text)) }
button.danger, .button.danger { color: var(--bad) }
button.slim, .button.slim { min-height: calc(var(--control-height) - .4rem); padding: .15rem .65rem; font-size: var(--text-s); white-space: nowrap }
button[aria-disabled="true"] { opacity: .55; cursor: default }
.buttons { display: flex; flex-wrap: wrap; align-items: start; gap: .5rem }
.buttons > form { display: contents }

label { display: block; font-weight: 550 }
input, select, textarea {
  min-height: var(--control-height); width: 100%; padding: .3rem .7rem; border: 1px solid var(--control); border-radius: var(--radius);
  background: var(--background); color: var(--text); font: inherit; font-weight: 400
}
:is(input, select, textarea):focus-visible { outline-offset: -1px }
input[type="checkbox"], input[type="radio"] { width: 1rem; height: 1rem; min-height: 0; margin: 0; outline-offset: 2px; accent-color: var(--accent) }
[aria-invalid="true"] { border-color: var(--bad) }
::placeholder { color: var(--dim); opacity: 1 }
.field { display: grid; gap: .3rem; align-content: start }
.field > p { margin: 0 }
.hint { color: var(--dim); font-size: var(--text-s) }
.error { color: var(--bad) }
progress { display: block; width: 100%; height: .4rem; border: 0; border-radius: 1rem; background: var(--border); appearance: none; overflow: hidden }
progress::-webkit-progress-bar { background: var(--border) }
progress::-webkit-progress-value { background: var(--accent) }
progress::-moz-progress-bar { background: var(--accent) }

@media (max-width: 40rem) {
  input, select, textarea { font-size: 1rem }
  input[type="checkbox"], input[type="radio"] { width: 1.25rem; height: 1.25rem }
  .buttons > *, .buttons > form > button { flex: 1 1 auto }
}
`;

/**
 * The style sheet that all pages share. Every color can be overridden as a variable; tints are mixed from them. It uses
 * logical properties, so that pages work from right to left.
 */
export const theme: string = variablesStyle + elementsStyle + partsStyle + tableStyle + chartStyle + bodyStyle;
