import type { CanActivate, ExecutionContext, INestApplication, NestInterceptor, Type } from '@nestjs/common';
import { DeliveryOperations, DeliveryRecorder, type DeliveryDraft } from 'nest-deliveries';
import type { AddressInfo } from 'node:net';
import { map } from 'rxjs';
import { compileDeliveriesApp, type TestOptions } from '../deliveries-app';
import { LettersChannel, ParcelsChannel, PartnersChannel, type Letter } from './dashboard-channels';
import { createHttpApp, type Platform } from '../http-platforms';

/** Allows the user named by the cookie `operator` and sets `request.user`, like an application's guard. */
class OperatorGuard implements CanActivate {
  canActivate(context: ExecutionContext): boolean {
    const request = context.switchToHttp().getRequest<{ headers: { cookie?: string }; user?: unknown }>();
    const name = /(?:^|; )operator=([^;]+)/.exec(request.headers.cookie ?? '')?.[1];
    request.user = { name };
    return name !== undefined;
  }
}

/** Wraps every response, as interceptors of many applications do. */
const envelope: NestInterceptor = {
  intercept: (_context, next) => next.handle().pipe(map((data: unknown) => ({ data }))),
};

/** An application with the dashboard, built as a user would. */
export interface DashboardApp {
  readonly nest: INestApplication;
  /** URL of the dashboard, with a trailing slash. */
  readonly url: string;
  readonly operations: DeliveryOperations;
  readonly letters: LettersChannel;
  readonly parcels: ParcelsChannel;
  readonly partners: PartnersChannel;
  /**
   * Records an event that causes these deliveries.
   *
   * @returns Their ids
   */
  record(
    channel: 'letters' | 'parcels' | 'partners',
    drafts: Partial<DeliveryDraft<Letter>>[],
    actor?: string,
  ): Promise<string[]>;
  close(): Promise<void>;
}

export interface DashboardAppOptions {
  readonly platform?: Platform;
  readonly prefix?: string;
  readonly deliveries?: TestOptions;
  readonly providers?: readonly Type[];
}

export async function startDashboardApp(databaseUrl: string, options: DashboardAppOptions = {}): Promise<DashboardApp> {
  const providers = [LettersChannel, ParcelsChannel, PartnersChannel, ...(options.providers ?? [])];
  const module = await compileDeliveriesApp(databaseUrl, providers, {
    admin: {
      guards: [OperatorGuard],
      isOperator: () => true,
      canSeePayload: ({ user }: { user: { name: string } }) => user.name === 'grace',
      canAct: ({ user }: { user: { name: string } }) => user.name !== 'guest',
    },
    ...options.deliveries,
  });
  const nest = createHttpApp(module, options.platform, { forceCloseConnections: true });
  nest.useGlobalInterceptors(envelope);
  if (options.prefix) nest.setGlobalPrefix(options.prefix);
  await nest.listen(0, '127.0.0.1');
  const { port } = nest.getHttpServer().address() as AddressInfo;
  const recorder = nest.get(DeliveryRecorder);
  return {
    nest,
    url: `http://localhost:${port}/${options.prefix ? `${options.prefix}/` : ''}admin/deliveries/`,
    operations: nest.get(DeliveryOperations),
    letters: nest.get(LettersChannel),
    parcels: nest.get(ParcelsChannel),
    partners: nest.get(PartnersChannel),
    record: async (channel, drafts, actor = 'ada') => {
      const payload = drafts.map((draft) => ({ destination: 'Ada', payload: { text: 'Hello' }, ...draft }));
      const event = { type: `${channel}_written`, payload, actor };
      const { deliveries } = await recorder.transaction((tx) => recorder.record(tx, event));
      return deliveries.map(({ id }) => id);
    },
    close: () => nest.close(),
  };
}
