import { ScheduleModule } from '@nestjs/schedule';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { Test } from '@nestjs/testing';
import { DeliveriesModule } from 'nest-deliveries';
import request from 'supertest';
import { createTestDatabase } from '../support/test-database';

it('serves the JSON API, but leaves it out of the OpenAPI document with openApi: false', async () => {
  const database = await createTestDatabase();
  const admin = { guards: [{ canActivate: () => true }], isOperator: () => true, signInPage: true, openApi: false };
  const module = await Test.createTestingModule({
    imports: [ScheduleModule.forRoot(), DeliveriesModule.forRoot({ connection: database.url, admin })],
  }).compile();
  const app = await module.createNestApplication().init();
  try {
    const { paths, components } = SwaggerModule.createDocument(app, new DocumentBuilder().build());
    expect([paths, components?.schemas]).toEqual([{}, {}]);
    await request(app.getHttpServer()).get('/admin/deliveries/api/situation').expect(200);
  } finally {
    await app.close();
    await database.drop();
  }
});
