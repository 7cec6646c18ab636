// `class-transformer` is optional, and a bundle may have two copies of the file that holds its metadata.
import type * as CheckDraft from '../../../../libs/queue/src/recording/record/check-draft';
import type * as Content from '../../../../libs/webhooks/src/endpoints/publish/content';

beforeEach(() => jest.resetModules());
afterEach(() => jest.dontMock('class-transformer').dontMock('class-transformer/cjs/storage'));

function sent(data: unknown): unknown {
  const { checkContent } = require('../../../../libs/webhooks/src/endpoints/publish/content') as typeof Content;
  return JSON.parse(checkContent({ type: 'sale', data }, 1_024).bodyAt(0).toString()).data;
}

const failToLoad = (): never => {
  throw Object.assign(new Error("Cannot find module 'class-transformer'"), { code: 'MODULE_NOT_FOUND' });
};

it('sends the fields of an instance if the package is not installed', () => {
  jest.doMock('class-transformer', failToLoad);
  class User {
    name = 'Ada';
  }
  expect(sent(new User())).toEqual({ name: 'Ada' });
});

it.each([
  [
    'is another copy',
    () => ({ defaultMetadataStorage: new (require('class-transformer/cjs/MetadataStorage').MetadataStorage)() }),
  ],
  ['is missing', failToLoad],
])('still hides excluded fields if the file with the metadata %s', (_, loadStorage) => {
  const { Exclude } = require('class-transformer') as typeof import('class-transformer');
  class User {
    homepage = new URL('https://ada.example/');
    @Exclude() passwordHash = 'hash';
  }
  jest.doMock('class-transformer/cjs/storage', loadStorage);
  expect(sent({ user: new User() })).toEqual({ user: { homepage: 'https://ada.example/' } });
});

it('still refuses to store an instance that hides a field if the file with the metadata is missing', () => {
  const { Exclude, Expose, Transform } = require('class-transformer') as typeof import('class-transformer');
  class Person {
    @Expose({ name: 'first_name' }) firstName = 'Ada';
  }
  class User extends Person {
    @Exclude() passwordHash = 'hash';
  }
  class Member extends User {
    @Transform(({ value }: { value: Date }) => value.getTime()) joinedAt = new Date(0);
  }
  class Price {
    locale = { format: (): never => failToLoad() };
    toJSON(): string {
      return '4.50';
    }
  }
  jest.doMock('class-transformer/cjs/storage', failToLoad);
  const { jsonText } = require('../../../../libs/queue/src/recording/record/check-draft') as typeof CheckDraft;

  expect(jsonText(new Person(), 'payload', 1_024, 'Event')).toBe('{"firstName":"Ada"}');
  const price = Object.assign(new Price(), { constructor: Price });
  expect(jsonText(price, 'payload', 1_024, 'Event')).toBe('"4.50"');
  expect(() => jsonText(new Member(), 'payload', 1_024, 'Event')).toThrow('Member, which hides "passwordHash"');
  expect(() => jsonText(new User(), 'payload', 1_024, 'Event')).toThrow('User, which hides "passwordHash"');
});
