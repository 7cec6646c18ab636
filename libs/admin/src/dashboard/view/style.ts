/** The style sheet of the dashboard, after the shared theme. */
export const style = `
body { background: var(--surface) }
main, .top { max-width: 78rem; padding-inline: 1.5rem }
main { padding-top: 1.75rem }
.bar { border-bottom: 1px solid var(--border); background: var(--background) }
.environment { margin: 0; padding: .2rem .75rem; background: color-mix(in srgb, var(--accent) 18%, var(--background)); font-size: var(--text-s); font-weight: 600; text-align: center }
.top { gap: 0 2rem; border: 0 }
.brand { display: flex; align-items: center; gap: .55rem; font-size: var(--text-l); letter-spacing: -.01em }
.brand svg { width: 1.5rem; height: 1.5rem }
.top nav { display: flex; align-self: stretch; gap: 1.5rem }
.top nav a { display: flex; align-items: center }
.top [role=search] { position: relative; flex: 0 1 24rem; margin-inline-start: auto }
.top [role=search] svg { position: absolute; top: calc(50% - .5rem); inset-inline-start: .7rem; width: 1rem; height: 1rem; fill: none; stroke: var(--dim); stroke-width: 1.5; stroke-linecap: round }
.top [role=search] input { padding-inline-start: 2.2rem; text-overflow: ellipsis }
.sign-out { margin-inline-start: -1rem }
/* Holds a part that may appear later. It must not leave a gap. */
.slot { display: contents }
.heading .above { overflow-wrap: anywhere }

.situation { padding: 0 }
.situation > .heading { padding: 1.5rem var(--inset) }
.situation .above { margin-bottom: .6rem }
.situation h1 a { color: inherit; text-decoration-color: var(--dim); text-decoration-thickness: 1px; text-underline-offset: .2em }
.situation .heading p { font-size: .9375rem }
.rows { margin: 0; padding: 0; list-style: none }
.rows > li { display: flex; align-items: baseline; gap: .25rem .85rem; padding: .65rem var(--inset); border-top: 1px solid var(--border); overflow-wrap: anywhere }
.rows > li > .badge { flex: none }
.rows details { flex: 1 }
.rows summary { color: var(--dim); cursor: pointer }
.rows .rows { margin: .65rem calc(-1 * var(--inset)) -.65rem }
.chart-pair { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 24rem), 1fr)); gap: 1.25rem 2.5rem }
.chart-pair figcaption { min-height: 2.9rem; align-content: start }
.chart-pair .legend { flex-basis: 100% }
.zone { margin-top: -3rem; padding: 0 1rem 1.5rem; color: var(--dim); font-size: var(--text-xs); text-align: center }
.age { white-space: nowrap }
.exact { display: block; font-size: var(--text-xs); white-space: nowrap }
.chart-card { display: grid; grid-template-columns: minmax(0, 1fr); gap: 1rem }

.menu { position: relative }
.menu summary { list-style: none }
.menu summary::-webkit-details-marker { display: none }
.menu summary::after { content: ""; flex: none; width: .42em; height: .42em; margin-top: -.25em; margin-inline-start: .2em; border: solid; border-width: 0 1.5px 1.5px 0; rotate: 45deg }
.menu[open] summary::after { margin-top: .25em; rotate: 225deg }
.choices { position: absolute; z-index: 2; top: calc(100% + .35rem); inset-inline-end: 0; width: max-content; min-width: 100%; max-width: 18rem; padding: .35rem; border: 1px solid var(--border); border-radius: var(--radius); background: var(--background); box-shadow: 0 .5rem 1.5rem rgb(0 0 0 / .18) }
.heading .choices p, .choices p { margin: .35rem .5rem .5rem; color: var(--dim); font-size: var(--text-s) }
.choices form { display: grid }
.choices button { justify-content: start; padding-inline: .5rem; border-color: transparent; box-shadow: none }

.operation { display: flex; flex-wrap: wrap; align-items: center; gap: .5rem 1.5rem }
.operation > :first-child { flex: 1 1 20rem }
.operation p { margin: 0; overflow-wrap: anywhere }
.operation progress { margin-block: .5rem .2rem }
progress.output { margin-bottom: .75rem }

.toolbar { position: relative; display: grid; gap: .75rem; padding: .85rem var(--inset) }
.toolbar .tabs { justify-self: start; margin-inline-end: 5rem }
.tabs .count { font-weight: 400; font-variant-numeric: tabular-nums }
.filter > summary { position: absolute; top: .85rem; inset-inline-end: var(--inset); list-style: none }
.filter > summary::-webkit-details-marker { display: none }
.filter:not([open]) { margin-top: -.75rem }
.filter form, .replay { display: grid; grid-template-columns: repeat(auto-fill, minmax(14rem, 1fr)); align-items: end; gap: .75rem; padding-block: .25rem }
.filter label, .replay label { display: grid; gap: .25rem; font-size: var(--text-s) }
.filter form button, .replay button { justify-self: start }
:is(.replay, .preview) .check { display: flex; grid-column: 1 / -1; align-items: center; gap: .5rem }
.preview { display: grid; gap: .75rem; overflow-wrap: anywhere }
.preview p { margin: 0 }
.preview .check { margin-bottom: .75rem }
.chips { display: flex; flex-wrap: wrap; gap: .5rem; margin: 0; padding: 0; list-style: none }
.chips li { padding-block: .1rem; padding-inline: .7rem .2rem; border: 1px solid var(--border); border-radius: 2rem; font-size: var(--text-s); overflow-wrap: anywhere }
.chips a { display: inline-block; min-width: 1.5rem; color: var(--dim); font-size: 1rem; text-align: center; text-decoration: none }
.new { display: block; padding: .5rem; border-top: 1px solid var(--border); background: var(--surface); text-align: center }
.table tbody tr:is(:has(input:checked), [aria-current]) { background: color-mix(in srgb, var(--accent) 6%, var(--background)) }
.table td.main { min-width: 10rem }
.clipped { display: inline-block; max-width: 15rem; overflow: hidden; text-overflow: ellipsis; vertical-align: bottom; white-space: nowrap }
/* Unlike the rule above, this lets the text shrink with its column. */
.clipped[title] { display: -webkit-inline-box; -webkit-box-orient: vertical; -webkit-line-clamp: 1; white-space: normal; word-break: break-all }
.table .long { overflow-wrap: anywhere }
.table .detail { margin-inline-start: .25rem; color: var(--dim); font-size: var(--text-s) }
.table td:not(.main) a:not(:hover, .to) { color: inherit }
/* A column is at least as wide as its longest word, so a name breaks only if it is wider than this limit. */
.table td:not(.number, .control) > a { display: inline-block; max-width: 16rem; overflow-wrap: break-word; vertical-align: top }
a > .clipped { text-decoration: inherit }
.card:has(> .table), .scrolls { position: relative; overflow-x: auto }
[data-live=schedules] > .card { overflow: visible }
[data-live=schedules] .control .buttons { flex-wrap: nowrap }
[data-live=schedules] .choices { white-space: normal }
.table .control input::before { content: ""; position: absolute; width: 2.5rem; height: 2.5rem; translate: -.75rem -.75rem }
.chosen { position: sticky; bottom: 0; display: flex; flex-wrap: wrap; align-items: center; gap: .5rem; padding: .6rem var(--inset) calc(.6rem + env(safe-area-inset-bottom)); border-top: 1px solid var(--border); background: var(--background) }
.chosen output { margin-inline-end: .5rem; font-weight: 600 }
.card > footer { display: flex; flex-wrap: wrap; align-items: center; justify-content: space-between; gap: .5rem 1rem; color: var(--dim) }
.toolbar + .empty, .new + .empty, header + .empty { border-top: 1px solid var(--border) }

.handler-table, [data-live=latest] > .card { overflow-x: auto }
.handler-table .table :is(th, td):not(:first-child, :last-child) { padding-inline: .55rem }
.handler-table .table .fit:not(:first-child, :last-child) { padding-inline-start: 1.25rem }
.handler-table .table td.status { min-width: 0 }
.handler-table td.number > a { padding: .3rem .5rem; margin-inline: -.5rem; font-weight: 600 }
.handler-table td:empty::after { content: "–" / ""; color: var(--control) }
.handler-table:first-child thead th { border-top: 0 }
.own-line { display: block; overflow-wrap: anywhere }
@media (width > 60rem) {
  .card > .table:has(thead th:nth-child(7)) :is(th, td):not(:first-child, :last-child) { padding-inline: .5rem }
  .story ul li:has(> span + span) { grid-template-columns: minmax(0, 1fr) minmax(0, 2fr) }
  .with-aside.around { grid-template-rows: auto 1fr }
  .with-aside.around > :nth-child(2) { grid-row: span 2 }
}
.spark { width: 34px; height: 16px; margin-inline-end: .3rem; vertical-align: -1px }
.spark path { fill: var(--tone) }
.buttons > .by-event { display: flex; align-items: center; gap: .5rem; max-width: 100%; white-space: nowrap }
.by-event select { min-width: 0; max-width: 18rem }
.buttons > .by-event input { flex: none; width: 11rem }
.marks { max-width: 26rem; overflow-wrap: anywhere }
.marks code { padding: 0; margin-inline-end: .25rem; background: none; font-size: inherit; white-space: nowrap }
@media (max-width: 48rem) {
  .buttons > .by-event { flex-wrap: wrap }
  .buttons > .by-event input { width: 100% }
  .buttons > .by-event select { flex: 1 1 0 }
  .buttons > .by-event button { flex: none; width: auto }
  .table tr:has(.marks) .status .detail { max-width: 6.5rem; margin-inline-start: auto }
}

.timeline { margin: 0; padding: 0; list-style: none }
.timeline li { position: relative; display: flex; flex-wrap: wrap; align-items: baseline; justify-content: space-between; gap: 0 1rem; padding-block: 0 .9rem; padding-inline-start: 1.5rem; color: inherit; overflow-wrap: anywhere }
.timeline li:last-child { padding-bottom: 0 }
.timeline li::before { content: ""; position: absolute; top: .45em; inset-inline-start: 0; width: .6rem; height: .6rem; border-radius: 50%; background: var(--tone) }
.timeline li:not(:last-child)::after { content: ""; position: absolute; inset-block: 1.3em -.2em; inset-inline-start: calc(.3rem - .5px); border-inline-start: 1px solid var(--border) }
.card > .timeline:not(header + *) { margin-top: 1rem }

.story, .story ul { margin: 0; padding: 0; list-style: none }
.story { padding: var(--inset) }
.story > .step { position: relative; padding-block-end: 1.25rem; padding-inline-start: 1.6rem; color: inherit; overflow-wrap: anywhere }
.story > .step:last-child { padding-block-end: 0 }
.step::before { content: ""; position: absolute; top: .4em; inset-inline-start: 0; width: .7rem; height: .7rem; border-radius: 50%; background: var(--tone) }
.step:not(:last-child)::after { content: ""; position: absolute; inset-block: 1.4em -.15em; inset-inline-start: calc(.35rem - .5px); border-inline-start: 1px solid var(--border) }
.step .what { display: flex; align-items: baseline; justify-content: space-between; gap: 0 1rem }
.step .what > small { flex: none }
.step span > small { margin-inline-start: .35rem }
.story ul { margin-top: .45rem; border: 1px solid var(--border); border-radius: var(--radius) }
.story ul li { display: grid; grid-template-columns: repeat(auto-fit, minmax(min(100%, 14rem), 1fr)); align-items: baseline; gap: .15rem 1rem; padding: .45rem .75rem }
.story ul li + li { border-top: 1px solid var(--border) }
.story .meaning { grid-column: 1 / -1; flex-basis: 100% }
.story .detail { margin-inline-start: .25rem; color: var(--dim); font-size: var(--text-s) }

.thrown { flex: 1; min-width: 0; overflow-wrap: anywhere }
.thrown p { margin: 0 0 .25rem }
.thrown summary { width: fit-content; padding-block: .15rem; color: var(--dim); cursor: pointer }
.thrown .about { display: flex; flex-wrap: wrap; gap: .25rem 1rem; font-size: var(--text-s) }
.rows.failures > li { align-items: start; padding-block: .85rem }
.failures:first-child > li:first-child { border-top: 0 }
.failures .thrown { max-width: 100% }
.failures form { flex: none }
.timeline .said { display: block; color: var(--dim); font-size: var(--text-s) }

.alone { width: 100%; max-width: 30rem; margin: 3rem auto 0; padding: 2rem }
.alone form, .alone .buttons { margin-top: 1.25rem }
.alone form { display: grid; gap: .75rem }
.alone p { color: var(--dim) }

@media (max-width: 52rem) {
  main, .top { padding-inline: .75rem }
  main { gap: 1rem; padding-top: 1.25rem }
  .top { flex-wrap: wrap; gap: 0 .75rem; padding-top: .6rem }
  .top:not(:has(nav)) { padding-top: 0 }
  .top:has(nav) .brand { gap: 0; font-size: 0 }
  .brand svg { width: 2rem; height: 2rem }
  .top [role=search] { flex: 1 1 0; min-width: 0 }
  .top nav { order: 1; flex: 1 0 100%; gap: 0 .4rem; min-width: 0; overflow-x: auto }
  .top nav a { flex: auto; justify-content: center; min-height: 2.75rem; outline-offset: -2px; font-size: clamp(.75rem, 3.1vw, .875rem) }
  .top nav:has(> :nth-child(7)) { flex-wrap: wrap }
  .top nav:has(> :nth-child(7)) a { min-width: 5rem }
  .sign-out { margin: 0 }
  .menu[open] { flex: 1 0 100% }
  .menu summary { width: 100% }
  .choices { position: static; max-width: none; width: auto; margin-top: .35rem; box-shadow: none }
  .toolbar .tabs { justify-self: stretch; margin: 0 }
  .filter > summary { position: static }
  .filter:not([open]) { margin-top: 0 }
  .filter[open] > summary { margin-bottom: .5rem }
}
@media (max-width: 64rem) { .clipped { max-width: 9rem } }
@media (48rem < width <= 75rem) {
  .handler-table { --inset: .75rem; font-size: var(--text-s) }
  .handler-table .table tr :is(th, td, .fit):not(:first-child, :last-child) { padding-inline: .35rem }
  .handler-table .table :is(td.main, td.fit, small) { min-width: 0; white-space: normal }
  .handler-table td { overflow-wrap: break-word }
  .spark { display: none }
}
@media (52rem < width <= 64rem) { .top, .top nav { column-gap: 1rem } }
@media (max-width: 48rem) {
  .table tbody tr td.main { min-width: min-content }
  .table td:not(.number, .control) > a { max-width: min(16rem, 62vw) }
  .table tbody tr .status { margin-inline-start: auto }
  [data-live=schedules] .table .control { flex-basis: 100%; margin-top: .5rem }
  [data-live=schedules] .control .buttons { display: grid }
  .exact { display: inline; font-size: inherit }
  .exact::before { content: "· " }
  .table .status .detail { display: block; margin: 0 }
  .handler-table .table tbody tr :is(td, .fit):not(:first-child, :last-child) { padding-inline: 0 }
  .handler-table .table td { line-height: 1.9 }
  .handler-table .table td:nth-child(3) { flex-basis: 100% }
  .handler-table .table td > small { display: inline }
  .handler-table td > small::before { content: "(" }
  .handler-table td > small::after { content: ")" }
  .handler-table:first-child .table tbody tr:first-child { border-top: 0 }
  .step .what { flex-direction: column }
  .story ul li { display: flex; flex-wrap: wrap; justify-content: space-between }
  .rows > li { flex-direction: column; align-items: start }
  .alone { margin-top: 1rem; padding: 1.25rem }
}
`;
