import {
  type CallHandler,
  type ExecutionContext,
  HttpStatus,
  Inject,
  Injectable,
  type NestInterceptor,
  StreamableFile,
} from '@nestjs/common';
import { ApplicationConfig } from '@nestjs/core';
import type { Observable } from 'rxjs';
import { map } from 'rxjs/operators';

/** The file that a route has returned for each request. */
const downloads = new WeakMap<object, StreamableFile>();

/** Marks a file as the response to this request, for a route with `DownloadInterceptor`. */
export function asDownload(request: object, file: StreamableFile): StreamableFile {
  // An interceptor that serializes the stream can end the process.
  for (const name of Object.keys(file)) Object.defineProperty(file, name, { enumerable: false });
  downloads.set(request, file);
  return file;
}

/**
 * Sends a route's file even if the application's interceptors have wrapped or serialized it. They can still add
 * headers, refuse the request, or read the file and answer with something else.
 */
@Injectable()
export class DownloadInterceptor implements NestInterceptor {
  constructor(@Inject(ApplicationConfig) config: ApplicationConfig) {
    // Nest adds the application's global interceptors after all constructors, so this one sees their final result. A
    // class, unlike an instance, applies only in the module that uses it, which leaves the application's routes alone.
    config.addGlobalInterceptor(DownloadInterceptor as unknown as NestInterceptor);
  }

  intercept(context: ExecutionContext, next: CallHandler): Observable<unknown> {
    const http = context.switchToHttp();
    return next.handle().pipe(
      map((result: unknown) => {
        const file = downloads.get(http.getRequest());
        if (!file || result instanceof StreamableFile || file.getStream().readableDidRead) return result;
        return http.getResponse<{ statusCode: HttpStatus }>().statusCode === HttpStatus.OK ? file : result;
      }),
    );
  }
}
