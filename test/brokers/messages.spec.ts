import { fromRabbitMq } from 'nest-deliveries/brokers';
import { validateCustomHeaders } from '../../libs/brokers/src/broker/headers';
import { detectEnvelope } from '../../libs/brokers/src/rabbitmq/envelope';

it.each([
  ['{"pattern":"dog.created","data":{"id":1}}', 'dog.created', '{"id":1}'],
  ['{"pattern":"dog.created"}', 'dog.created', 'null'],
  ['{"pattern":{"role":"dog","cmd":"add"},"data":1}', '{"cmd":"add","role":"dog"}', '1'],
])("unwraps the RabbitMQ message %s as Nest's envelope", (content, kind, body) => {
  expect(detectEnvelope(Buffer.from(content))).toEqual({ kind, body: Buffer.from(body) });
});

it.each(['{"pattern":"dots","data":1,"size":2}', '{"pattern":"dots","size":2}', '{"data":"pattern"}'])(
  "does not mistake the RabbitMQ message %s for Nest's envelope",
  (content) => expect(detectEnvelope(Buffer.from(content))).toBeUndefined(),
);

it.each([
  [{ type: 'paid' }, { kind: 'paid', routingKey: 'key' }],
  [{ type: '', headers: { 'ordering-key': '', Envelope: 'a', none: null } }, {}],
  [{ headers: { 'ordering-key': '100%' } }, { orderingKey: '100%' }],
  [{ headers: { list: [1], bytes: Buffer.from('a'), big: 1n } }, { headers: { list: '[1]', bytes: 'a', big: '1' } }],
])('converts a RabbitMQ message with %p', (given, expected) => {
  const content = Buffer.from('{"data":1}');
  const message = { content, fields: { routingKey: 'key' }, properties: { messageId: 'm1', ...given } };
  expect(fromRabbitMq('shop', message)).toEqual({ source: 'shop', id: 'm1', kind: 'key', body: content, ...expected });
});

it.each([
  ['names of up to 255 characters', { ['a'.repeat(255)]: true }, [{ ['a'.repeat(256)]: true }]],
  ['up to 8 KiB', { a: 'ü'.repeat(4_095) }, [{ ab: 'ü'.repeat(4_095) }]],
  ['no reserved names', { cc: 1 }, [{ BCC: 1 }, { 'Ordering-Key': 1 }, { envelope: 1 }]],
  ['no line breaks or NUL', { a: '\t', b: undefined }, [{ a: '\r' }, { a: '\n' }, { a: '\0' }]],
])('allows custom headers with %s', (_rule, valid, invalid) => {
  expect(validateCustomHeaders(valid)).toBeDefined();
  expect(invalid.filter(validateCustomHeaders)).toEqual([]);
});
