import {
  crm,
  type Facts,
  failing,
  line,
  lost,
  minutesAgo,
  pause,
  recovered,
  type Row,
  situation,
  stuck,
  waiting,
} from './facts';

const outage = { failing: [failing()] };
const late = { waiting: [waiting({ since: minutesAgo(40) })] };
const loop: Facts = { loops: [{ handlers: ['sync'], type: 'order_paid' }] };
const allPaused = { pauses: [pause({ channel: '*', lane: null })] };
const crashes = { waiting: [waiting({ crashes: 4, crashedAt: minutesAgo(1) })] };
const obstacles = [{ key: 'relay', since: minutesAgo(5), problem: 'No relay is set.', action: 'Set SMTP_URL.' }];

it.each<Row<Facts, string>>([
  ['a critical problem before lost work', { ...allPaused, lost: [lost()] }, 'Nothing is sent'],
  ['crashes before other critical problems', { ...crashes, obstacles }, 'crm crashes its process'],
  ['a missing setting before a pause of everything', { ...allPaused, obstacles }, 'No relay is set. Set SMTP_URL.'],
  ['work that is being lost before work at risk', { ...loop, lost: [lost({ failedJustNow: 3 })] }, 'crm has given up'],
  ['work at risk before work that was lost', { ...loop, lost: [lost({ failedJustNow: 2 })] }, 'sync keeps triggering'],
  ['a customer’s outage before work that was lost', { ...outage, lost: [lost()] }, 'acme has answered'],
  ['stuck deliveries before an outage that has ended', { stuck: [stuck()], recovered: [recovered(crm)] }, 'acme keeps'],
  ['work that was lost before an omitted check', { lost: [lost()], omitted: ['loops'] }, 'crm has given up'],
  ['work at risk before late work', { ...late, ...loop }, 'sync keeps triggering itself'],
  ['late work before a customer’s outage', { ...outage, ...late }, 'crm is late'],
  ['a handler before a customer', { ...outage, stuck: [stuck(crm)] }, 'crm keeps failing'],
  ['the larger outage first', { failing: [failing(), failing({ lane: 'hooli', waiting: 4 })] }, 'hooli has answered'],
  ['an outage before stuck deliveries', { ...outage, stuck: [stuck({ lane: 'hooli', waiting: 9 })] }, 'acme has'],
  ['a warning before a mere note of a process', { ...outage, obstacles: [{ ...obstacles[0]!, isNote: true }] }, 'acme'],
  ['a warning before an omitted check', { ...outage, omitted: ['lost work'] }, 'acme has answered'],
  ['an omitted check before a note', { pauses: [pause()], omitted: ['lost work'] }, 'Not everything could be checked'],
])('puts %s', (_, facts, start) => {
  expect(line(facts).slice(0, start.length)).toBe(start);
  expect(situation(facts).further).toHaveLength(1);
});

it.each<Row<Facts, string>>([
  ['nothing else is wrong', { newlyFailing: [failing()] }, 'safe and waiting; everyone else is fine.'],
  ['another receiver has begun to fail', { newlyFailing: [crm] }, 'safe and waiting.'],
  ['there is a note', { pauses: [pause()] }, 'safe and waiting.'],
  ['there is another warning', { omitted: ['lost work'] }, 'safe and waiting. 1 more problem.'],
])('ends the line about an outage accordingly if %s', (_, facts, end) => {
  expect(line({ ...outage, ...facts }).slice(-end.length)).toBe(end);
});
