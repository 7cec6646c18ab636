import type { Release } from '../../support/releases/checkout';

/** The small fixtures, each with the release that has written it. They hold rows that the large ones lack. */
export const smallFixtures = {
  'embedded-webhooks': '1.9.0',
  'expanded-patterns': '1.9.0',
  repeats: '1.7.0',
  'emails-without-lane': '1.3.0',
  'parked-deliveries': '1.2.0',
  'interrupted-retry': '1.2.0',
  'unprepared-reminders': '1.1.0',
  'unfinished-cancel': '1.1.0',
} as const satisfies Record<string, Release>;

export type SmallFixture = keyof typeof smallFixtures;
