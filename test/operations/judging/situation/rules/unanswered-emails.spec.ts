import { headlines, waiting } from './facts';

it.each([
  [0, []],
  [1, ['warning: A transport has not answered for some emails of crm (no_answer)']],
])('judges %d emails whose transport has not answered', (unanswered, expected) => {
  expect(headlines({ waiting: [waiting({ channel: 'email.handlers', unanswered })] })).toEqual(expected);
});
