/** The script of the shop's page. It puts in the parts that the server renders, and moves a dot for each message. */
export const script = `
const moves = !matchMedia('(prefers-reduced-motion: reduce)').matches;
let before = new Map();

const updates = new EventSource('/shop/live');
updates.onerror = () => showLive('situation', '<b>The shop has stopped</b><p>Start it again: nothing that waits is lost.</p>');
updates.onmessage = ({ data }) => {
  const { parts, receivers } = JSON.parse(data);
  for (const [id, html] of Object.entries(parts)) showLive(id, html);
  for (const { name, arrived, failed } of receivers) {
    const last = before.get(name);
    if (last && moves) {
      launch(name, arrived - last.arrived, 'ok');
      launch(name, failed - last.failed, 'bad');
    }
    before.set(name, { arrived, failed });
  }
};

function launch(name, count, outcome) {
  const track = document.getElementById('track-' + name);
  const way = track.clientWidth - 7;
  for (let each = 0; each < Math.min(count, 5); each++) {
    const dot = document.createElement('i');
    track.append(dot);
    const start = { transform: 'none', opacity: 1 };
    const there = { transform: 'translateX(' + way + 'px)', opacity: 1, offset: outcome === 'ok' ? 1 : 0.6 };
    const back = { transform: 'translateX(' + way * 0.8 + 'px)', opacity: 0 };
    const options = { duration: 900, delay: Math.random() * 300, easing: 'ease-in-out' };
    const flight = dot.animate(outcome === 'ok' ? [start, there] : [start, there, back], options);
    if (outcome === 'bad') setTimeout(() => dot.classList.add('bad'), options.delay + 500);
    flight.onfinish = () => dot.remove();
  }
}
`;
