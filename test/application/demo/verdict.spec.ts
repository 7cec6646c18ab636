import { partnerNames } from '../../../src/shop/partner-servers';
import type { Answered, Facts } from '../../../src/demo/story';
import { table, verdict } from '../../../src/demo/verdict';

type Mutable = { -readonly [Key in keyof Facts]: Facts[Key] extends readonly (infer Each)[] ? Each[] : Facts[Key] };

const answered = (partner: (typeof partnerNames)[number], handle: string, status: number, worker = 'A'): Answered => ({
  partner,
  status,
  deliveryId: `${handle} to ${partner}`,
  body: { handle },
  userAgent: worker,
});

/** What the demo records when everything is right. */
function asTold(): Mutable {
  const committed = ['mia', 'ivy', 'leo'];
  const pairs = committed.flatMap((handle) => partnerNames.map((partner) => ({ handle, partner })));
  return {
    committed,
    rolledBack: ['zoe'],
    deliveries: pairs.map(({ handle, partner }) => ({
      id: `${handle} to ${partner}`,
      handle,
      partner,
      status: 'succeeded',
    })),
    answered: [
      answered('Acme', 'ivy', 200, 'B'),
      answered('Acme', 'leo', 200, 'B'),
      answered('Globex', 'mia', 500),
      answered('Hooli', 'mia', 503),
      answered('Stark', 'mia', 429),
      ...pairs.map(({ handle, partner }) => answered(partner, handle, 200)),
    ],
    addresses: ['mia@customers.example'],
    emailed: ['mia@customers.example'],
    leaseLost: 1,
  };
}

it('the demo reports every broken guarantee, and failures that did not occur', () => {
  expect(verdict(asTold())).toEqual([]);
  const spoiled: [string, (told: Mutable) => unknown][] = [
    ['about leo to Stark never arrived', (told) => told.answered.pop()],
    ['about mia to Acme exists 0 times', (told) => told.deliveries.shift()],
    ['about mia to Acme arrived, but is pending', (told) => Object.assign(told.deliveries[0]!, { status: 'pending' })],
    [
      'about leo to Stark arrived under another id',
      (told) => Object.assign(told.answered.at(-1)!, { deliveryId: 'x' }),
    ],
    ['zoe was rolled back, but', (told) => told.answered.push(answered('Acme', 'zoe', 200))],
    ['mia@customers.example got no email', (told) => told.emailed.pop()],
    ['should have been sent by two workers', (told) => told.answered.shift()],
    ['late result of the frozen worker', (told) => (told.leaseLost = 0)],
    ['should have occurred: Hooli 503', (told) => told.answered.splice(3, 1)],
  ];
  for (const [problem, spoil] of spoiled) {
    const told = asTold();
    spoil(told);
    expect(verdict(told)).toEqual([expect.stringContaining(problem)]);
  }
  expect(table(asTold())[3]).toMatch(/^Globex +3 +4 +1 \(500\)$/);
});
