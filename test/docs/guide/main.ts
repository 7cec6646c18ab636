import { NestFactory } from '@nestjs/core';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { AppModule } from './app.module';

async function bootstrap() {
  const app = await NestFactory.create(AppModule);
  app.enableShutdownHooks(undefined, { useProcessExit: true });
  const config = new DocumentBuilder().setTitle('Shop').addBasicAuth().build();
  SwaggerModule.setup('swagger', app, () => SwaggerModule.createDocument(app, config));
  await app.listen(process.env.PORT ?? 3000);
}
void bootstrap();
