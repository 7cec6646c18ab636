import { DeliveriesModule } from 'nest-deliveries';

DeliveriesModule.forRoot({
  handlers: { request: ({ payload }) => ({ user: payload.user, headers: { 'x-tenant-id': payload.tenantId } }) },
});
