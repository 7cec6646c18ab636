import type { INestApplication, LoggerService, LogLevel } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import type { AddressInfo } from 'node:net';
import { serveApiPage } from './api-page';
import { AppModule } from './app.module';
import type { Configuration } from './configuration';
import { StorableTextPipe } from './input/storable-text.pipe';

/** A running application. */
export interface Application {
  readonly nest: INestApplication;
  /** The local URL, without a trailing slash. */
  readonly url: string;
  /** Shuts down gracefully: running sends may finish within `shutdownGrace`. */
  close(): Promise<void>;
}

/**
 * Creates the application, and starts its workers and its HTTP server.
 *
 * @param port 0 for any free port
 */
export async function startApplication(
  configuration: Configuration,
  port: number,
  logger: LogLevel[] | LoggerService = ['log', 'warn', 'error', 'fatal'],
): Promise<Application> {
  const nest = await NestFactory.create(AppModule.forRoot(configuration), {
    logger,
    // Webhook signatures are verified over the raw body.
    rawBody: true,
    // Otherwise a failed start would end the process before its PostgreSQL is stopped.
    abortOnError: false,
    // Requests may finish within the shutdown grace period. Connections that stay open longer are closed.
    forceCloseConnections: true,
  });
  try {
    nest.useGlobalPipes(new StorableTextPipe());
    serveApiPage(nest);
    const host = configuration.host ?? (configuration.testLogin ? '127.0.0.1' : undefined);
    await (host === undefined ? nest.listen(port) : nest.listen(port, host));
  } catch (error) {
    await nest.close();
    throw error;
  }
  return { nest, url: localUrl(nest.getHttpServer().address() as AddressInfo), close: () => nest.close() };
}

/** Returns the URL at which this machine reaches a listening server. */
function localUrl({ address, family, port }: AddressInfo): string {
  if (['::', '0.0.0.0', '::1', '127.0.0.1'].includes(address)) return `http://localhost:${port}`;
  const host = family === 'IPv6' ? `[${address}]` : address;
  return `http://${host}:${port}`;
}
