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
