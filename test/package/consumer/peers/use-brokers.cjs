// Publishes to each broker one message that a queue takes, and one that none takes. Prints the outcomes.
const { jetStream, rabbitMq } = require('nest-deliveries/brokers');

const { AMQP_URL, NATS_URL } = process.env;

async function use(broker) {
  await broker.check();
  const outcomes = [];
  for (const destination of ['peers.x', 'nowhere.x']) {
    const message = { id: crypto.randomUUID(), destination, body: '{}', headers: {}, createdAt: new Date() };
    const { type, kind } = await broker.publish(message, 10_000);
    outcomes.push(kind ?? type);
  }
  await broker.close();
  return outcomes;
}

const brokers = [rabbitMq({ url: AMQP_URL, exchange: 'amq.topic' }), jetStream({ url: NATS_URL })];
void Promise.all(brokers.map(use)).then((outcomes) => process.stdout.write(outcomes.flat().join(' ')));
