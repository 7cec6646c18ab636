import type { INestApplication } from '@nestjs/common';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';

/** Serves the page `/api`, whose button _Authorize_ takes the token of a session and that of the operators. */
export function serveApiPage(nest: INestApplication): void {
  const settings = new DocumentBuilder()
    .setTitle('nest-deliveries: the reference application')
    .addBearerAuth({ type: 'http', bearerFormat: 'token', description: "A session's token, from POST /test-login" })
    .addBearerAuth({ type: 'http', bearerFormat: 'token', description: 'The operator token' }, 'operator')
    .build();
  const document = SwaggerModule.createDocument(nest, settings);
  // The operators' routes include those of the libraries, which don't know this application's guards.
  for (const [path, methods] of Object.entries(document.paths)) {
    if (!path.startsWith('/admin/')) continue;
    for (const operation of Object.values(methods)) operation.security = [{ operator: [] }];
  }
  SwaggerModule.setup('api', nest, document);
}
