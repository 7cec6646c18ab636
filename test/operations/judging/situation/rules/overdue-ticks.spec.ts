import type { OverdueTick } from '../../../../../libs/operations/src/reading/schedule/schedules.sql';
import { builder, headlines, line, minutesAgo, type Row, waiting } from './facts';

const schedule = { channel: 'handlers', handler: 'crm', application: 'shop', lateAfter: null };
const tick = builder<OverdueTick>({
  ...schedule,
  since: minutesAgo(30),
  skippedAt: null,
  mayBeOff: false,
  isPaused: false,
});

it.each<Row<Partial<OverdueTick>, string>>([
  ['is 29 minutes overdue', { since: minutesAgo(29) }, 'Everything is delivered'],
  ['is 30 minutes overdue', {}, 'crm is late: its tick of 11:30 has not run. No worker of shop has recorded it. Check'],
  ['is within its lateAfter', { lateAfter: 1_800_001 }, 'Everything is delivered'],
  ['is paused', { isPaused: true }, 'It gets no ticks while it is paused.'],
  ['may be switched off', { mayBeOff: true }, 'The live processes have its schedule off'],
  ['was skipped', { since: minutesAgo(0), skippedAt: minutesAgo(90) }, 'crm has skipped its run of 10:30.'],
])('judges a tick that %s', (_, changes, text) => {
  expect(line({ overdueTicks: [tick(changes)] })).toContain(text);
});

it('adds no line for a handler whose deliveries are already late', () => {
  expect(headlines({ overdueTicks: [tick()], waiting: [waiting({ since: minutesAgo(40) })] })).toHaveLength(1);
});
