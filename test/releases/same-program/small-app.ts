// An application with only the parts that one case needs.
import { Test } from '@nestjs/testing';
import { DeliveriesModule, type DeliveriesOptions } from 'nest-deliveries';
import { EmailModule, EmailQueue, nodemailerTransport } from 'nest-deliveries/email';
import { DeliveriesTester, DeliveriesTestingModule } from 'nest-deliveries/testing';
import { keep, stage } from './stage';

export const from = { name: 'Shop', address: 'hello@shop.example' };
export const encryptionKeys = `1:${Buffer.alloc(32, 1).toString('base64')}`;
export const letter = { to: 'ada@example.com', subject: 'Hello', text: 'Hello.' };

export interface AppOptions extends DeliveriesOptions {
  /** The options of `EmailModule`. Default: those of `EmailQueue`, with a mocked transporter. */
  readonly email?: object;
  readonly imports?: any[];
  readonly providers?: any[];
  /** A provider's token, and the value that a test puts in its place. */
  readonly override?: readonly [token: unknown, value: unknown];
  readonly hasWorkers?: boolean;
  /** Gets the application's warnings. */
  readonly warnings?: string[];
}

export async function openApp({
  email,
  imports = [],
  providers,
  override,
  hasWorkers,
  warnings,
  ...options
}: AppOptions = {}) {
  /** What the mocked transporter has got. */
  const mails: any[] = [];
  const transport = nodemailerTransport({ sendMail: async (mail) => void mails.push(mail) });
  const builder = Test.createTestingModule({
    imports: [
      ...imports,
      DeliveriesModule.forRoot({ connection: stage.connection, migrate: false, metrics: false, ...options }),
      EmailModule.forRoot((email ?? { from, encryptionKeys, transport }) as never),
      hasWorkers ? DeliveriesTestingModule.withWorkers() : DeliveriesTestingModule,
    ],
    providers,
  });
  if (override) builder.overrideProvider(override[0]).useValue(override[1]);
  const app = await builder.compile();
  app.useLogger(warnings ? { log() {}, error() {}, warn: (text) => warnings.push(String(text)) } : false);
  await app.init();
  let closed: Promise<void> | undefined;
  const { close } = keep({ close: () => (closed ??= app.close()) });
  const tester = app.get(DeliveriesTester);
  return { app, close, mails, tester, recorder: tester.recorder, queue: app.get(EmailQueue) };
}

export type App = Awaited<ReturnType<typeof openApp>>;
