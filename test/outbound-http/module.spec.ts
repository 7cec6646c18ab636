import { Inject, Injectable, Logger, Module } from '@nestjs/common';
import { startApp } from '../support/deliveries-app';
import { InvalidOptionsError, OutboundHttp, OutboundHttpModule } from '../../libs/outbound-http/src';

@Injectable()
class Sender {
  constructor(@Inject(OutboundHttp) readonly http: OutboundHttp) {}
}

@Module({ providers: [Sender], exports: [Sender] })
class SenderModule {}

@Module({})
class DenyModule {}

describe('OutboundHttpModule', () => {
  afterEach(() => jest.restoreAllMocks());

  it('provides one client, which can be global', async () => {
    const app = await startApp({
      imports: [OutboundHttpModule.forRoot({ isGlobal: true, profile: 'strict' }), SenderModule],
    });
    const { http } = app.get(Sender);
    expect(http).toBeInstanceOf(OutboundHttp);
    expect(http).toBe(app.get(OutboundHttp));
    expect(http.checkDestination('https://[64:ff9b::808:808]/')).toEqual({ allowed: false, reason: 'nat64' });
    await app.close();
  });

  it('is not global by default', async () => {
    await expect(startApp({ imports: [OutboundHttpModule.forRoot(), SenderModule] })).rejects.toThrow('Sender');
  });

  it('accepts options from a factory', async () => {
    const app = await startApp({
      imports: [
        OutboundHttpModule.forRootAsync({
          imports: [
            { module: DenyModule, providers: [{ provide: 'DENY', useValue: ['8.8.8.8/32'] }], exports: ['DENY'] },
          ],
          inject: ['DENY'],
          useFactory: async (deny: string[]) => ({ deny }),
        }),
      ],
    });
    expect(app.get(OutboundHttp).checkDestination('https://8.8.8.8/')).toEqual({
      allowed: false,
      reason: 'denied-by-operator',
    });
    await app.close();
  });

  it('fails at startup with invalid options', async () => {
    const started = startApp({ imports: [OutboundHttpModule.forRoot({ timeout: -1 })] });
    await expect(started).rejects.toThrow(InvalidOptionsError);
  });

  it('fails at startup in Bun', async () => {
    Object.defineProperty(process.versions, 'bun', { value: '1.3.11', configurable: true });
    const started = startApp({ imports: [OutboundHttpModule.forRoot()] });
    await expect(started.finally(() => delete process.versions.bun)).rejects.toThrow(
      /Bun .* Run the application with Node/,
    );
  });

  it('logs the refused address, and doesn’t return it', async () => {
    const warn = jest.spyOn(Logger.prototype, 'warn').mockImplementation(() => undefined);
    const resolver = async () => ['10.1.2.3'];
    const app = await startApp({ imports: [OutboundHttpModule.forRoot({ resolver })] });
    const result = await app.get(OutboundHttp).post('https://receiver.example.test/path?token=secret');
    expect(result).toEqual({ type: 'refused', reason: 'private' });
    expect(warn.mock.calls).toEqual([['Refused to connect to 10.1.2.3: private.']]);
    await app.close();
  });

  it('closes the client when the application shuts down', async () => {
    const app = await startApp({ imports: [OutboundHttpModule.forRoot()] });
    const close = jest.spyOn(app.get(OutboundHttp), 'close');
    await app.close();
    expect(close).toHaveBeenCalledTimes(1);
  });
});
