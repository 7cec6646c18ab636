/** The CSS that the portal adds to the shared style sheet. */
export const style = `
main { padding-block: 1.75rem 1rem }
body > footer { max-width: 72rem; margin: auto; padding: .5rem 1rem 2rem; color: var(--dim); font-size: var(--text-s) }
.narrow { max-width: 48rem }
[data-live].stack:not(:has(*)) { position: absolute }

.bar { border-bottom: 1px solid var(--border) }
.top { flex-wrap: wrap; gap: 0 2rem; border: 0 }
.top nav { display: flex; gap: 1.25rem; align-self: stretch }
.top nav a:not(.button) { display: flex; align-items: center; min-height: 3rem }
.top form { display: flex; flex: 0 1 23rem; gap: .5rem; margin-inline-start: auto; padding-block: .5rem }
.brand { padding-block: .5rem; font-size: var(--text-l); font-weight: 650 }
.brand img { display: block; max-width: 12rem; max-height: 2.25rem }
h1 .dim { font-weight: 450 }
.badge { align-items: baseline }
.badge::before { align-self: center }
h2 .badge { margin-inline-start: .35rem; vertical-align: .1em }
.heading > :first-child { flex-basis: 18rem }
.joined { display: flex }
.joined select { width: auto; max-width: 11rem; border-color: color-mix(in srgb, var(--control) 55%, var(--background)); border-start-end-radius: 0; border-end-end-radius: 0 }
.joined select + button { margin-inline-start: -1px; border-start-start-radius: 0; border-end-start-radius: 0 }
.joined button { white-space: nowrap }

.notice { display: flex; flex-wrap: wrap; align-items: center; gap: .75rem 1.5rem; padding: .85rem var(--inset) }
.notice > :first-child { display: grid; flex: 1 1 22rem; grid-template-columns: minmax(0, 1fr); gap: .4rem; min-width: 0 }
.notice p, .notice .evidence { margin: 0 }
.notice b .dim { font-weight: 400 }
.notice p > .badge { margin-inline-end: .25rem }
.notice pre { background: var(--background) }
.card > .notice { margin: 0 var(--inset) 1rem }
.evidence { display: grid; grid-template-columns: minmax(0, 1fr); gap: .2rem; margin-top: .6rem; color: var(--text) }
.evidence > span { color: var(--dim); font-size: var(--text-xs); font-weight: 600 }
.evidence pre { max-height: 12rem; margin: 0; padding: .5rem .75rem; font-size: var(--text-xs); white-space: pre-wrap; overflow-wrap: anywhere }
.why[open] { padding-bottom: .25rem }
.evidence code { justify-self: start }
.empty .buttons { justify-content: center; margin-top: .75rem }

.card > .stats { border-width: 1px 0 0; border-radius: 0; box-shadow: none }
.charts { gap: 1.5rem 2.5rem; padding: var(--inset); border-top: 1px solid var(--border) }
.charts .plot { grid-template-rows: 6.5rem 1.4rem }
.card.flush > footer { display: flex; gap: .5rem; padding: 0 calc(var(--inset) - .5rem) }
.card > footer a, .empty p > a:only-child { display: inline-flex; align-items: center; min-width: 2.75rem; min-height: 2.75rem; padding-inline: .5rem }
.card > header > div:first-child { flex: 1 1 14rem; min-width: 0 }
.columns { align-items: start }
.table .buttons { flex-wrap: nowrap }
.why { color: var(--dim); font-size: var(--text-s) }
.why summary { margin-inline-start: 1.1em; padding: 0; font-weight: 400; list-style-position: outside }
.why summary:hover { color: var(--text) }
.results { display: flex; flex-wrap: wrap; gap: .25rem 1.25rem; margin: 0; padding: 0; list-style: none }
.results li { min-width: 11.5rem }
.results .badge { margin-inline-end: .25rem }
.results small { display: block; color: var(--dim) }
.status .badge + small { margin-top: .15rem }
td > small code { font-size: var(--text-xs) }
.event { padding: 1rem var(--inset) }
.event + .event { border-top: 1px solid var(--border) }
.event header { display: flex; align-items: center; justify-content: space-between; gap: 1rem }
.event h2 code { font-size: var(--text-m) }
.event p { margin: .1rem 0 .4rem }
.event summary { color: var(--dim); font-size: var(--text-s) }

.card > form { display: grid; grid-template-columns: minmax(0, 1fr); gap: 1.25rem }
label small { margin-inline-start: .25rem; color: var(--dim); font-weight: 400 }
fieldset { display: grid; gap: .5rem; min-width: 0; margin: 0; padding: 0; border: 0 }
fieldset > p { margin: 0 }
legend { padding: 0 0 .4rem; font-weight: 550 }
.option { display: flex; gap: .6rem; align-items: baseline; font-weight: 400 }
.option input { flex: none; transform: translateY(.2rem) }
.described .option { font-weight: 550 }
.described .hint { display: block; font-weight: 400 }
.types { display: grid; gap: .875rem; margin-top: .25rem; margin-inline-start: 1.6rem }
.types > div { display: grid; gap: .375rem }
.types code { margin-inline-end: .35rem }
fieldset:has([value=all]:checked) .types { display: none }
#perSecond { width: 8rem }
#headers, .secret input { font-family: var(--mono) }
.secret { display: flex; gap: .5rem }
summary { width: fit-content; padding-block: .15rem; cursor: pointer; font-weight: 550 }
details > .field { margin-top: 1rem }

.filter { display: flex; flex-wrap: wrap; align-items: start; gap: .75rem }
.filter .field { flex: 1 1 8rem; min-width: 0; grid-template-columns: minmax(0, 1fr) }
.filter .field:has([type=search]) { flex: 4 1 15rem }
.filter .field:has([type=datetime-local]) { flex-basis: 13rem }
.filter label { color: var(--dim); font-size: var(--text-s); line-height: 1.2rem }
.filter .buttons { margin-top: 1.5rem }
.filter + .hint { margin: -.5rem 0 0 }
[data-live=selection] p { margin: 0 }

@media (min-width: 48.01rem) {
  .heading:has(.above) > .buttons { margin-top: 1.3rem }
  .attempts .main { width: 21% }
  .attempts .status { width: 14% }
  .attempts .number { width: 1% }
  .endpoints .main { width: 30% }
  .messages .main { width: 28% }
  .messages .status { width: 14% }
}
@media (max-width: 48rem) {
  .top { column-gap: 1.25rem }
  .top form { flex-grow: 1 }
  .attempts .table td:has(.why), .messages .table td:has(.results) { flex-basis: 100%; margin-bottom: .2rem }
  .attempts .table td:has(> time) > small { display: inline; margin-inline-start: .5rem }
  .endpoints .table td:nth-child(n + 3) { flex-basis: 100% }
  .endpoints .table td[data-label] > small { display: inline; margin-inline-start: .5rem }
  .table .control:has(.buttons) { flex-basis: 100%; margin-top: .5rem }
  .table tbody tr .status { align-self: start }
  .status .badge { white-space: normal; text-align: start }
}
@media (max-width: 40rem) {
  .card > header > .tabs { flex: 1 1 auto }
  .buttons .joined { flex: 1 0 100% }
  .joined select { flex: 1; min-width: 0; max-width: none }
  .notice > .buttons, .filter .buttons { flex: 1 0 100%; max-width: 100%; margin: 0 }
}
`;
