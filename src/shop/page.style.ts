import { frameStyle } from '../pages/page.style';

/** The style sheet of the shop's pages. */
export const style = `${frameStyle}
h1 { margin-bottom: .25rem }
#acts, #buttons { margin-top: 1rem }
#complaint { min-height: 1.5em; padding-left: .75rem; border-left: 3px solid var(--border) }
#situation b { font-size: 1.1rem }
#situation .bad { color: var(--bad) }
#situation p { min-height: 1.5em; margin-top: 0 }
h2 { margin-bottom: .5rem; font-size: .85rem; font-weight: 400; color: var(--dim) }
section { margin: 0; padding: 0; border: 0 }
.floor { display: grid; grid-template-columns: 18rem 1fr; gap: 2.5rem; margin-top: 2rem }
ol { list-style: none; margin: 0; padding: 0 }
li { display: flex; gap: .75rem; align-items: baseline; justify-content: space-between; padding: .45rem 0; border-top: 1px solid var(--border) }
li > :first-child { overflow: hidden; text-overflow: ellipsis; white-space: nowrap }
.wrapping li { flex-wrap: wrap; gap: 0 .75rem }
.wrapping li > * { white-space: normal; overflow-wrap: anywhere }
#orders a { font-size: .85rem }
.split { display: flex; justify-content: space-between; gap: .75rem }
.search { display: flex; align-items: end; gap: .5rem; max-width: 30rem; margin-top: 1rem }
.search .field { flex: 1 }
#exports { margin-top: 2rem; max-width: 40rem }
.receiver small { color: var(--dim) }
.heads, .lane { display: grid; grid-template-columns: 1fr 13rem; column-gap: 1rem }
.lane { align-items: center; min-height: 3.9rem; border-top: 1px solid var(--border) }
.track, .waiting { grid-area: 1 / 1 }
.track { position: relative; height: 100% }
.track::before { content: ''; position: absolute; inset: 50% 0 auto; border-top: 1px dashed var(--border) }
.track i { position: absolute; top: 50%; left: 0; width: 7px; height: 7px; margin-top: -3px; border-radius: 50%; background: var(--good); opacity: 0 }
.track i.bad { background: var(--bad) }
.waiting { display: flex; flex-direction: row-reverse; align-items: center; gap: .6rem; font-size: .9rem; z-index: 1 }
.waiting svg { flex: none; fill: var(--dim) }
.waiting span { padding: 0 .4rem; white-space: nowrap; background: var(--background); color: var(--dim) }
.receiver { display: grid; grid-template-columns: 1fr auto; line-height: 1.35 }
.receiver small { grid-column: span 2 }
small .bad, .waiting .bad { color: var(--bad) }
.effects { max-width: 40rem; margin: 1.5rem 0 }
.effects li { display: block; padding: .75rem 0 }
.effects header { display: flex; align-items: baseline; justify-content: space-between; gap: .75rem; white-space: normal }
.effects h2 { margin: 0; font-size: 1rem; font-weight: 600; color: inherit }
.effects p { margin: .25rem 0 0 }
#progress { height: .75rem; margin-top: 1.5rem }
#text { font-variant-numeric: tabular-nums }
footer { margin-top: 2.5rem }
output { font-variant-numeric: tabular-nums }
@media (max-width: 48rem) {
  .floor { grid-template-columns: 1fr; gap: 1.5rem }
  .floor section:first-child { order: 2 }
  .heads, .lane { grid-template-columns: minmax(0, 1fr) 10rem }
  .waiting { gap: 0 }
  .waiting svg { flex: 0 1 auto; min-width: 0 }
  #acts > * { flex: 1 0 auto }
}
`;
