// The contract calls the channel directly, with a signal and a deadline like a worker's. It needs no mocks: the channel
// contacts its receiver over the network, as in production. `test/testing/channel-contract.slow.spec.ts` has a broken
// channel for each rule, which violates only that rule.
import { type ContractRule, contractRules } from './contract-rules';
import { type ChannelSubject, ContractFixture } from './contract-fixture';
import * as record from './record-rules';
import * as send from './send-rules';

/** A test case for one rule of the channel contract. Pass it to your test runner: `test(name, run)`. */
export interface ContractCase {
  readonly rule: ContractRule;
  /** The rule, with the name of the channel's class. */
  readonly name: string;
  /**
   * Tests the channel against the rule.
   *
   * @throws ChannelContractError that describes what the channel did
   */
  readonly run: () => Promise<void>;
}

/** The function that tests a channel against each rule of the contract. */
const ruleChecks = {
  'other-events': record.checkIgnoresOtherEvents,
  records: record.checkRecordsDelivery,
  'rolls-back': record.checkRollsBack,
  'no-secrets': record.checkStoresNoSecrets,
  succeeds: send.checkSucceeds,
  'same-id': send.checkStableId,
  'tries-again': send.checkRetriesTemporaryFailure,
  'gives-up': send.checkFailsPermanentError,
  'kinds-only': send.checkReportsOnlyCodes,
  'heeds-signal': send.checkStopsOnAbort,
  'side-by-side': send.checkConcurrentSends,
  'leaves-it-alone': send.checkDeliveryUnmodified,
} satisfies Record<ContractRule, (fixture: ContractFixture) => Promise<void>>;

/**
 * Returns the rules that every channel must follow, as cases for a test runner. Each case records deliveries and calls
 * the channel directly, with a signal and a deadline like a worker's. Afterwards it cancels the deliveries, which stay
 * in the database.
 *
 * ```ts
 * for (const { name, run } of channelContract(subject)) test(name, run);
 * ```
 */
export function channelContract(subject: ChannelSubject): ContractCase[] {
  const rules = (Object.keys(contractRules) as ContractRule[]).filter(
    (rule) =>
      (rule !== 'gives-up' || subject.receiver.refuse !== undefined) &&
      (rule !== 'no-secrets' || (subject.secrets ?? []).length > 0),
  );
  return rules.map((rule) => ({
    rule,
    name: `${subject.channel.name}: ${contractRules[rule]}`,
    run: async () => {
      const fixture = new ContractFixture(rule, subject, await subject.tester());
      try {
        await ruleChecks[rule](fixture);
      } finally {
        await fixture.cancelDeliveries();
      }
    },
  }));
}
