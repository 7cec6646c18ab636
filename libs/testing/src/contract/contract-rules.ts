/** The rules that every channel must follow, by name, each with the description for its test case. */
export const contractRules = {
  'other-events': 'ignores events that it does not handle',
  records: 'creates a delivery in the transaction that records its event',
  'rolls-back': 'creates none when that transaction rolls back',
  'no-secrets': 'stores no secrets',
  succeeds: 'succeeds when the receiver accepts the message',
  'same-id': 'sends the same id on every attempt, and no other delivery has it',
  'tries-again': 'retries temporary failures',
  'gives-up': 'fails on permanent errors',
  'kinds-only': 'reports a status or error code, never text from the receiver',
  'heeds-signal': 'stops sending when its signal aborts',
  'side-by-side': 'keeps concurrent sends apart',
  'leaves-it-alone': 'does not change the delivery',
} as const;

/** The name of a rule of the channel contract. */
export type ContractRule = keyof typeof contractRules;
