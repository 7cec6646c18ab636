import { readFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import * as deliveries from 'nest-deliveries';
import * as backchannelLogout from 'nest-deliveries/backchannel-logout';
import * as brokers from 'nest-deliveries/brokers';
import * as email from 'nest-deliveries/email';
import * as migrations from 'nest-deliveries/migrations';
import * as outboundHttp from 'nest-deliveries/outbound-http';
import * as testing from 'nest-deliveries/testing';
import * as webhooks from 'nest-deliveries/webhooks';
import * as ts from 'typescript';
import { commentOf, sourceFiles, statementsOf } from './declarations';
import { code, generatedTable } from './generated-table';

const root = resolve(__dirname, '../..');
const page = 'docs/reference/commands-routes-errors.md';
const sources = new Map(sourceFiles.map((file) => [file, readFileSync(join(root, file), 'utf8')]));

const doors: Record<string, object> = {
  'nest-deliveries': deliveries,
  'nest-deliveries/email': email,
  'nest-deliveries/webhooks': webhooks,
  'nest-deliveries/outbound-http': outboundHttp,
  'nest-deliveries/backchannel-logout': backchannelLogout,
  'nest-deliveries/brokers': brokers,
  'nest-deliveries/testing': testing,
  'nest-deliveries/migrations': migrations,
};

/** Base classes that are never thrown themselves. */
const bases = ['DeliveriesError', 'WebhookError'];

type Coded = Error & { readonly code: string };

const { DeliveryStateError, InvalidDraftError, InvalidRequestError } = deliveries;

const requestCodes: Record<outboundHttp.InvalidRequestCode, true> = {
  INVALID_METHOD: true,
  INVALID_BODY: true,
  INVALID_HEADER: true,
  FORBIDDEN_HEADER: true,
  INVALID_TIMEOUT: true,
  INVALID_PROFILE: true,
};

const codePattern = /(?<=')(?:DELIVERIES|EMAIL|WEBHOOK|BACKCHANNEL|BROKER)_[A-Z_]+(?=')/g;

const words = 'a specific message';

/** One or more errors of each class, with the library's own messages. */
const made: Record<string, Coded[]> = {
  'nest-deliveries': [
    new deliveries.DeliveriesOptionsError(words),
    new deliveries.HandlerDefinitionError(words),
    new deliveries.ChannelDefinitionError(words),
    new deliveries.SchemaBehindError(words),
    new deliveries.TransactionRequiredError(words),
    new InvalidDraftError('payload.price', 'must be a number', 'Channel "letter"'),
    new deliveries.DedupeConflictError('letter', 'key', 'id'),
    new deliveries.DedupeUnsettledError('letter', 3),
    new deliveries.UnknownChannelError(words),
    new deliveries.DeliveryNotFoundError('id', false),
    new DeliveryStateError('id', 'retry', 'pending', false, 'It waits for an attempt.'),
    new InvalidRequestError('limit', 'must be a number'),
    new deliveries.RequestTimeoutError(3_000),
    new deliveries.DatabaseUnreachableError(words),
    new deliveries.OrderedPurgeError('letter', 2),
    new deliveries.AttemptAbortedError('timeout'),
  ],
  'nest-deliveries/email': [
    new email.EmailOptionsError(words),
    new email.EmailKindError(words),
    new email.EmailTemplateError(words),
    new email.InvalidEmailError('to', 'must be an address'),
  ],
  'nest-deliveries/webhooks': [
    new webhooks.WebhookInputError('signing key', '32 bytes'),
    new webhooks.WebhookNotFoundError('message msg_1'),
    new webhooks.WebhookStateError(words),
    new webhooks.WebhookKeyError('msg_1'),
    new webhooks.WebhookLimitError('tests', 10),
    new webhooks.WebhookConfigurationError(words),
    new webhooks.WebhookClockError(),
    new webhooks.WebhookSignatureError(),
    new webhooks.WebhookConflictError('shop', 'msg_1'),
    new webhooks.WebhookCapacityError('shop', 100),
    new webhooks.WebhookBusyError('shop'),
    new webhooks.WebhookAcknowledgementError('msg_1', 204),
    new webhooks.WebhookClaimLostError('msg_1'),
    new webhooks.WebhookClosedError('shop'),
    new webhooks.WebhookInboxError('stripe', words, true),
    new webhooks.SealBrokenError('unknown_key'),
  ],
  'nest-deliveries/outbound-http': [
    new outboundHttp.InvalidOptionsError(words),
    ...(Object.keys(requestCodes) as outboundHttp.InvalidRequestCode[]).map(
      (each) => new outboundHttp.InvalidRequestError(each, words),
    ),
  ],
  'nest-deliveries/backchannel-logout': [
    new backchannelLogout.BackchannelLogoutOptionsError(words),
    new backchannelLogout.SigningKeyError(words),
  ],
  'nest-deliveries/brokers': [
    new brokers.BrokerOptionsError(words),
    new brokers.BrokerUnavailableError('blocked'),
    new brokers.InvalidBrokerMessageError(words),
  ],
  'nest-deliveries/testing': [
    new testing.EndlessDrainError(10_000),
    new testing.NotSettledError(['a letter'], 'Drain again.'),
    new testing.NotReceivedError(2, 1, 100),
    new testing.ChannelContractError('delivers', words),
  ],
  'nest-deliveries/migrations': [new migrations.SchemaNameError(words)],
};

/** The first sentence of the comment of an error class. Two entry points have an `InvalidRequestError`. */
function descriptionOf(error: Coded, door: string): string {
  const isOutbound = (file: string): boolean => file.includes('outbound-http');
  const file = sourceFiles.find(
    (each) => isOutbound(each) === isOutbound(door) && sources.get(each)!.includes(`export class ${error.name} `),
  )!;
  const declaration = statementsOf(file)
    .filter(ts.isClassDeclaration)
    .find(({ name }) => name?.text === error.name)!;
  return commentOf(declaration).split(/\.(?: |$)/)[0]!;
}

/** The table of errors with its head. A class with several codes has one row. */
function errorCells(): string[][] {
  const rows = Object.entries(made).flatMap(([door, errors]) =>
    [...new Set(errors.map(({ name }) => name))].map((name) => {
      const ofClass = errors.filter((error) => error.name === name);
      const codes = ofClass.map((error) => code(error.code)).join(', ');
      return [code(name), door.replace(/^nest-deliveries\/?/, ''), codes, descriptionOf(ofClass[0]!, door)];
    }),
  );
  return [['Class', 'Subpath', 'Code', 'When'], ...rows];
}

const errorsOf = (door: object): string[] =>
  Object.entries(door)
    .filter(([name, value]) => typeof value === 'function' && value.prototype instanceof Error && !bases.includes(name))
    .map(([name]) => name);

test('the table of errors is generated from the classes of every entry point', () => {
  for (const [door, exported] of Object.entries(doors)) {
    expect(new Set(made[door]!.map(({ name }) => name))).toEqual(new Set(errorsOf(exported)));
  }
  const codes = Object.values(made).flatMap((errors) => errors.map((error) => error.code));
  expect(codes).toEqual([...new Set(codes)]);
  const cells = errorCells();
  expect(generatedTable(page, 'errors', cells)).toEqual(cells);
});

test.each(Object.keys(doors))('errors of %s are named after their class, and have a message', (door) => {
  for (const error of made[door]!) {
    expect(error.name).toBe(error.constructor.name);
    expect(error.message).toMatch(/\S/);
    expect(error.message).not.toMatch(/undefined|\[object /);
  }
});

test('the page lists every error code', () => {
  const text = readFileSync(join(root, page), 'utf8');
  const codes = [...sources.values()].flatMap((source) => source.match(codePattern) ?? []);
  expect(codes.length).toBeGreaterThan(30);
  expect(codes.filter((each) => !text.includes(code(each)))).toEqual([]);
});
