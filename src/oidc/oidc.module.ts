import { Module, type DynamicModule } from '@nestjs/common';
import type { EntityManager } from 'typeorm';
import { BackchannelLogoutModule } from 'nest-deliveries/backchannel-logout';
import { newSecrets } from '../secrets';
import { ClientsController } from './clients.controller';
import { CodesController } from './codes.controller';
import { DiscoveryController } from './discovery.controller';
import { Issuer } from './issuer';
import { loggedOutClients } from './logged-out-clients';
import { SigningKeys } from './signing-keys';

/** An OpenID provider with the parts that back-channel logout needs: clients, codes, keys. */
@Module({})
export class OidcModule {
  static forRoot(issuer: Issuer): DynamicModule {
    const { current } = issuer.keys;
    // The module requires a key for RS256, the default of clients. Here all clients get the current key, so this one
    // never signs.
    const unusedRs256Keys = current.alg === 'RS256' ? [] : [new SigningKeys(newSecrets().signingKeys).current];
    return {
      module: OidcModule,
      imports: [
        BackchannelLogoutModule.forRoot({
          issuer: issuer.name,
          signingKeys: () => [current, ...unusedRs256Keys],
          clientsOf: async (session: { readonly sid: string }, tx: EntityManager) => {
            const clients = await loggedOutClients(session, tx);
            return clients.map((client) => ({ ...client, alg: current.alg }));
          },
        }),
      ],
      controllers: [ClientsController, CodesController, DiscoveryController],
      providers: [{ provide: Issuer, useValue: issuer }],
    };
  }
}
