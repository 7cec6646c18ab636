// Code that an earlier release accepted. `test/package/types` checks it.
import type {
  ChannelHandler,
  Delivery,
  DeliveryPage,
  Handled,
  HandlerDecorator,
  Handling,
  PayloadOf,
  PendingCount,
  TransactionHandle,
} from 'nest-deliveries';
import { DeliveryHandler } from 'nest-deliveries';
import type { LogoutDestination, SigningAlgorithm } from 'nest-deliveries/backchannel-logout';
import type { EmailHandler, EmailModule } from 'nest-deliveries/email';
import type { RefusedDestination } from 'nest-deliveries/outbound-http';
import type { ChannelSubject, TestedDelivery } from 'nest-deliveries/testing';
import type { TenantWebhooks } from 'nest-deliveries/webhooks';
import type { PoolClient } from 'pg';

type Hook = Pick<ChannelHandler, 'deliveries' | 'onFailed'>;
const query = (tx: PoolClient) => tx.query('SELECT 1').then(() => []);

export const withoutAnnotations: Hook & Pick<ChannelSubject, 'record'> = {
  deliveries: async (_event, tx) => (await tx.query<string[]>('')).map((id) => ({ destination: id, payload: {} })),
  onFailed: async ({ id }, tx) => void (await tx.delete('orders', id)),
  record: (tx, tester) => tx.insert('orders', {}).then(() => tester.recorder.record(tx, { type: 'ordered' })),
};
export const withOtherClients: Hook[] = [
  { deliveries: (_event, tx: PoolClient) => query(tx) },
  { deliveries: (_event, tx) => query(tx as PoolClient) },
  { deliveries: (event, tx: TransactionHandle) => withoutAnnotations.deliveries(event, tx) },
  // @ts-expect-error -- not a transaction
  { deliveries: (_event, _tx: string) => [] },
];

export const built = (tested: Omit<TestedDelivery, 'tenant'>, count: Omit<PendingCount, 'overdue' | 'due'>) => {
  const page: DeliveryPage = { deliveries: [], next: undefined, searchedTo: null };
  const destination: LogoutDestination = { logoutUri: 'https://shop.example/logout' };
  const refused: RefusedDestination = { reason: 'private', address: '10.0.0.1' };
  return [page, destination, refused, tested satisfies TestedDelivery, count satisfies PendingCount];
};
export const read = (delivery: Delivery, page: DeliveryPage, count: PendingCount, { alg }: LogoutDestination) =>
  [delivery.tenant, page.asOf, count.due, alg] satisfies [string | null, Date, number, SigningAlgorithm];

// A wrapper of 1.2.0 that takes the parameters of the last signature.
export const eventsOf = (...[events]: Parameters<typeof DeliveryHandler> | Parameters<typeof EmailHandler>) =>
  events.map((event) => event);
export const wrapped = (...given: Parameters<typeof DeliveryHandler>) => DeliveryHandler(...given);

// A wrapper of 1.4.0 that gives a transaction to handlers with those options.
const InTransaction = (event: Handled<string>, options: Parameters<typeof DeliveryHandler>[1]) =>
  DeliveryHandler(event, { ...options, transactional: true });
declare const orderPaid: Handled<string>;
export class Ledger {
  @InTransaction(orderPaid, { name: 'ledger' })
  book(_id: string, _handling: Handling<PoolClient>): void {}
}

// A wrapper of 1.3.0 in which only options with kinds have a sender.
export const kindsOf = (options: NonNullable<Parameters<typeof EmailModule.forRoot>[0]>) =>
  'from' in options ? options.kinds : [];

// `map` passes an index as the second argument.
export const messagesOf = (own: TenantWebhooks, ids: string[]) => Promise.all(ids.map(own.message.bind(own)));

// Wrappers of 1.4.0 that name the payload, or pass on its type, with options from the last signature.
type HandlerOptions = Parameters<typeof DeliveryHandler>[1];
const Named = <P>(event: Handled<P>, options: HandlerOptions) => DeliveryHandler<P>(event, options);
const NamedInTransaction = <P>(event: Handled<P>, options: HandlerOptions) =>
  DeliveryHandler<P>(event, { ...options, transactional: true });
const Inferred = <P>(event: Handled<P>, options: HandlerOptions): HandlerDecorator<P, undefined> =>
  DeliveryHandler(event, options);
const Listed = <E extends readonly Handled[]>(
  events: E,
  options: HandlerOptions,
): HandlerDecorator<PayloadOf<E[number]>, undefined> => DeliveryHandler<E>(events, options);
const ListedInTransaction = <E extends readonly Handled[]>(
  events: E,
  options: HandlerOptions,
): HandlerDecorator<PayloadOf<E[number]>, any> => DeliveryHandler(events, { ...options, transactional: true });
export class Receipts {
  @Named(orderPaid, { name: 'named' })
  @Inferred(orderPaid, { name: 'inferred' })
  @Listed([orderPaid], { name: 'listed' })
  print(_id: string): void {}

  @NamedInTransaction(orderPaid, { name: 'named-tx' })
  @ListedInTransaction([orderPaid], { name: 'listed-tx' })
  store(_id: string, _handling: Handling<PoolClient>): void {}

  // @ts-expect-error -- another payload
  @Named(orderPaid, { name: 'wrong' })
  count(_count: number): void {}
}

// A wrapper of 1.5.0 may have `batchSize` in those options.
export const batchOptions: HandlerOptions = { name: 'index', batchSize: 10 };
