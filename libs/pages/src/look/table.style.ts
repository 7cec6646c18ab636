export const tableStyle = `
table { width: 100%; border-collapse: collapse }
th, td { padding: .6rem .75rem; border-top: 1px solid var(--border); font-weight: 400; text-align: start; vertical-align: baseline; overflow-wrap: anywhere }
:is(th, td):first-child { padding-inline-start: var(--inset) }
:is(th, td):last-child { padding-inline-end: var(--inset) }
thead th { padding-block: .45rem; color: var(--dim); font-size: var(--text-xs); font-weight: 600; white-space: nowrap }
.number { text-align: end; font-variant-numeric: tabular-nums; white-space: nowrap }
.card > .table:first-child thead th { border-top: 0 }
.table tbody tr:hover { background: color-mix(in srgb, var(--surface) 50%, transparent) }
.table td { min-width: 7rem }
.table :is(.fit, .control) { width: 1%; white-space: nowrap }
.table :is(.fit, .control, .number) { min-width: 0 }
.table .control:first-child { padding-inline-end: 0 }
.table .control input { vertical-align: -.2em }
.table .main > a:first-child { font-weight: 550 }
.table td > small { display: block; color: var(--dim) }

@media (max-width: 48rem) {
  .table, .table tbody { display: block }
  .table thead { position: absolute; width: 1px; height: 1px; overflow: hidden; clip-path: inset(50%) }
  .table tbody tr { position: relative; display: flex; flex-wrap: wrap; align-items: baseline; column-gap: .85rem; padding: .75rem var(--inset); border-top: 1px solid var(--border) }
  .card > .table:first-child tbody tr:first-child { border-top: 0 }
  /* Breaks the line after the first two cells. */
  .table tbody tr::before { content: ""; order: -1; flex-basis: 100%; height: .2rem }
  .table tbody tr td { width: auto; min-width: 0; padding: 0; border: 0; font-size: var(--text-s); text-align: start }
  .table tbody tr .fit { width: auto }
  .table tbody tr .main { order: -3; flex: 1 1 0; font-size: inherit }
  .table tbody tr .status { order: -2; max-width: 50%; text-align: end }
  .table td:is(:empty, :has(> [data-live]:only-child:empty)) { display: none }
  .table td[data-label]::before { content: attr(data-label) " "; color: var(--dim) }
  .table tbody tr:has(> .control:first-child) { padding-inline-start: calc(var(--inset) + 2rem) }
  .table tbody tr .control:first-child { position: absolute; top: .85rem; inset-inline-start: var(--inset) }
}
`;
