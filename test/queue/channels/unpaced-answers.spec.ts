import { UnpacedAnswers } from '../../../libs/queue/src/channels/rates/unpaced-answers';

it('finds a rate in three bursts of 100 requests, whose refusals arrive first', () => {
  const answers = new UnpacedAnswers();
  for (const startedAt of [0, 1_000, 2_000]) {
    for (let index = 0; index < 100; index += 1) answers.add({ startedAt, isAccepted: index >= 30 });
  }

  expect(answers.summarize()).toEqual({ accepted: 70, perSecond: 34 });
});
