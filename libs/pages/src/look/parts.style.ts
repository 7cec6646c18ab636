/** The look of the parts in `parts.ts`, and of the layouts around them. */
export const partsStyle = `
.top { display: flex; align-items: center; gap: 1.25rem; min-height: 3.5rem; border-bottom: 1px solid var(--border) }
.top a:not(.button) { padding-block: .6rem; color: var(--dim); font-weight: 550; text-decoration: none }
.top a:not(.button):is(:hover, [aria-current]) { color: var(--text) }
.top a[aria-current] { box-shadow: inset 0 -2px var(--accent) }

.stack { display: flex; flex-direction: column; gap: 1.25rem; min-width: 0 }
.stack > :is(p, pre) { margin: 0 }
.columns { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 22rem), 1fr)); gap: 1.25rem }
.with-aside { display: grid; grid-template-columns: minmax(0, 1fr) 21rem; align-items: start; gap: 1.25rem }

.heading { display: flex; flex-wrap: wrap; align-items: start; justify-content: space-between; gap: .85rem 2rem }
.heading > :first-child { flex: 1 1 24rem; min-width: 0 }
.heading > .buttons:not(:has(*)) { display: none }
.heading .title { display: flex; flex-wrap: wrap; align-items: center; gap: .25rem .75rem }
.heading p { margin: .3rem 0 0; max-width: 48rem; color: var(--dim) }
.heading .above { margin: 0 0 .3rem; color: var(--dim); font-size: var(--text-s) }

.card { min-width: 0; padding: var(--inset); border: 1px solid var(--border); border-radius: calc(var(--radius) * 1.25); background: var(--background); box-shadow: var(--shadow) }
.card > header { display: flex; flex-wrap: wrap; align-items: center; justify-content: space-between; gap: .5rem 1rem; margin-bottom: .85rem }
.card > :is(p, pre):first-child, .card > header + :is(p, pre) { margin-top: 0 }
.card > :is(p, pre):last-child { margin-bottom: 0 }
.card.flush { padding: 0 }
.card.flush > header { margin: 0; padding: .85rem var(--inset) }
.card.flush > :is(p, footer) { margin: 0; padding: .75rem var(--inset); border-top: 1px solid var(--border) }

.badge {
  display: inline-block; padding: .1rem .5rem; border-radius: calc(var(--radius) * .75);
  background: color-mix(in srgb, var(--tone) 12%, var(--background)); color: color-mix(in srgb, var(--tone) 72%, var(--text));
  font-size: var(--text-xs); font-weight: 600; letter-spacing: 0; line-height: 1.5; white-space: nowrap
}
.badge::before { content: ""; display: inline-block; width: .55em; height: .55em; margin-inline-end: .45em; vertical-align: .08em; border-radius: 50%; background: var(--tone) }
.badge.plain::before { border: 1.5px solid var(--tone); background: none }
.badge.bad::before { border-radius: 1px }

.notice {
  margin: 0; padding: .7rem 1rem; border: 1px solid color-mix(in srgb, var(--tone, var(--dim)) 35%, var(--background)); border-radius: var(--radius);
  background: color-mix(in srgb, var(--tone, var(--dim)) 7%, var(--background)); color: var(--text)
}
.notice a:not(.button) { color: inherit; text-decoration-color: currentColor }

.stats { display: grid; grid-template-columns: repeat(auto-fit, minmax(9rem, 1fr)); gap: 1px; margin: 0; padding: 0; overflow: hidden }
.stats > div { padding: .9rem var(--inset); box-shadow: 0 0 0 1px var(--border) }
.stats dt { color: var(--dim); font-size: var(--text-s) }
.stats dd { margin: 0; color: var(--dim); font-size: var(--text-s) }
.stats dt + dd { color: var(--tone, var(--text)); font-size: 1.375rem; font-weight: 600; font-variant-numeric: tabular-nums; letter-spacing: -.01em }
.stats dt + dd a { color: inherit; text-decoration-thickness: 1px }

.facts { display: grid; grid-template-columns: fit-content(40%) minmax(0, 1fr); gap: .55rem 1.25rem; margin: 0 }
.facts dt { color: var(--dim); overflow-wrap: anywhere }
.facts dt code { overflow-wrap: normal }
.facts dd { margin: 0; overflow-wrap: anywhere }

.tabs { display: inline-flex; flex-wrap: wrap; gap: 2px; padding: 2px; border: 1px solid var(--border); border-radius: var(--radius); background: var(--surface) }
.tabs a { flex: 1 1 auto; padding: .25rem .7rem; border-radius: calc(var(--radius) * .75); color: var(--dim); font-size: var(--text-s); font-weight: 550; text-align: center; text-decoration: none }
.tabs a:hover { color: var(--text) }
.tabs a[aria-current] { background: var(--background); box-shadow: 0 0 0 1px var(--border), var(--shadow); color: var(--text) }

.empty { display: grid; gap: .5rem; justify-items: center; padding: 3rem 1.5rem; text-align: center }
.empty p { margin: 0; max-width: 34rem; color: var(--dim) }

@media (max-width: 60rem) { .with-aside { grid-template-columns: minmax(0, 1fr) } }
@media (max-width: 40rem) {
  .top { gap: .9rem }
  .heading > .buttons { flex: 1 0 100%; max-width: 100% }
  .tabs a { padding: .5rem .45rem }
}
@media (forced-colors: active) { .badge, .tabs a[aria-current] { border: 1px solid } .top a[aria-current] { text-decoration: underline } }
`;
