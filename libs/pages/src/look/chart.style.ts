export const chartStyle = `
.time-chart { container-type: inline-size; margin: 0 }
/* The colors of text are too dark for areas. */
.time-chart .good { --ink: color-mix(in srgb, var(--good) 45%, #2fb67c) }
.time-chart .warn { --ink: color-mix(in srgb, var(--warn) 20%, #eda02b) }
.time-chart .bad { --ink: color-mix(in srgb, var(--bad) 60%, #e5484d) }
.time-chart :is(.info, .plain) { --ink: var(--tone) }
.time-chart .gap { --ink: color-mix(in srgb, var(--dim) 16%, transparent) }
.time-chart figcaption { display: flex; flex-wrap: wrap; align-items: baseline; justify-content: space-between; gap: .25rem 1.5rem; margin-bottom: 1.1rem }
.time-chart figcaption b { margin-inline-end: .4rem }
.time-chart [data-summary] { display: inline-block }
.legend { display: flex; flex-wrap: wrap; gap: .1rem 1rem; font-size: var(--text-s) }
.legend > span { color: var(--dim) }
.legend > span::before { content: ""; display: inline-block; width: .65em; height: .65em; margin-inline-end: .45em; border-radius: 2px; background: var(--ink); forced-color-adjust: none }
.plot { display: grid; grid-template: 9rem 1.4rem / auto minmax(0, 1fr); column-gap: .6rem; color: var(--dim); font-size: var(--text-xs); font-variant-numeric: tabular-nums }
.plot .scale { display: flex; flex-direction: column; justify-content: space-between; margin-block: -.5em; line-height: 1; text-align: end; white-space: nowrap }
.plot svg { grid-column: 2; width: 100%; height: 100%; overflow: visible }
.plot .drawing { touch-action: pan-y; user-select: none; -webkit-user-select: none }
.plot path, .plot rect { vector-effect: non-scaling-stroke }
.plot .grid { stroke: var(--border) }
.plot :is(.bars, .gap) { fill: var(--ink) }
.plot :is(.curve, .dots) { fill: none; stroke: var(--ink); stroke-width: 2; stroke-linecap: round; stroke-linejoin: round }
.plot .dashed { stroke-dasharray: 2 5 }
.plot .dots { stroke-width: 4 }
.plot .hit { fill: transparent }
.plot .hit:hover, .plot a.in .hit { fill: color-mix(in srgb, var(--text) 12%, transparent) }
.plot a:focus { outline: none }
.plot a:focus-visible .hit { fill: color-mix(in srgb, var(--accent) 15%, transparent); stroke: var(--accent); stroke-width: 2 }
.plot text { fill: var(--dim) }
.time-chart details { margin-top: .35rem; font-size: var(--text-s) }
.time-chart summary { width: fit-content; padding-block: .15rem; color: var(--dim); font-weight: 400; cursor: pointer }
.time-chart .values { max-height: 16rem; margin-top: .5rem; overflow: auto }
.time-chart .values :is(th, td) { padding: .3rem .5rem; white-space: nowrap }
@container (max-width: 36rem) { .plot .minor { display: none } }
@container (max-width: 26rem) { .plot .long { display: none } }
`;
