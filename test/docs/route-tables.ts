import type { Type } from '@nestjs/common';
import { DocumentBuilder, SwaggerModule } from '@nestjs/swagger';
import { Test } from '@nestjs/testing';
import { DeliveriesAdminController } from '../../libs/admin/src/api/admin.controller';
import { conditionNames, conditionTexts } from '../../libs/operations/src';
import { TenantApiController } from '../../libs/webhooks/src/endpoints/api/tenant-api.controller';
import { code } from './generated-table';

interface BodySchema {
  readonly $ref?: string;
  readonly properties?: object;
}

interface Route {
  readonly summary: string;
  readonly parameters: readonly { readonly name: string; readonly in: string }[];
  readonly requestBody?: { readonly content: { readonly 'application/json': { readonly schema: BodySchema } } };
}

export const adminRouteCells = (): Promise<string[][]> => routeCells(DeliveriesAdminController);
export const webhookRouteCells = (): Promise<string[][]> => routeCells(TenantApiController);

/** The table of a controller's routes, with its head, from its OpenAPI document. */
async function routeCells(controller: Type): Promise<string[][]> {
  const module = await Test.createTestingModule({ controllers: [controller] })
    .useMocker(() => ({}))
    .compile();
  const app = module.createNestApplication();
  const { paths, components } = SwaggerModule.createDocument(app, new DocumentBuilder().build());
  await app.close();

  const fieldsOf = ({ parameters, requestBody }: Route): string[] => {
    if (!requestBody) return parameters.filter((each) => each.in === 'query').map(({ name }) => name);
    const { schema } = requestBody.content['application/json'];
    const model = schema.$ref?.split('/').at(-1);
    const { properties = {} } = model ? (components!.schemas![model] as BodySchema) : schema;
    return Object.keys(properties);
  };
  const rows = Object.entries(paths).flatMap(([path, methods]) =>
    Object.entries(methods as Record<string, Route>).map(([method, route]) => [
      code(`${method.toUpperCase()} ${path.slice(1).replaceAll(/{(\w+)}/g, ':$1')}`),
      route.summary,
      listOfFields(fieldsOf(route)),
    ]),
  );
  return [['Route', 'What it does', 'Query or body'], ...rows];
}

/** Lists the fields of a route. The filters have a table of their own. */
function listOfFields(names: readonly string[]): string {
  const filters: readonly string[] = conditionNames;
  if (!filters.every((name) => names.includes(name))) return names.map(code).join(', ');
  return ['The filters', ...names.filter((name) => !filters.includes(name)).map(code)].join(', ');
}

/** The table of filters, with its head. */
export function adminFilterCells(): string[][] {
  const rows = conditionNames.map((name) => {
    const { description, choices, example } = conditionTexts[name];
    const values = choices?.map(code).join(', ') ?? (example ? `Such as ${code(example)}` : '');
    return [code(name), description, values];
  });
  return [['Filter', 'Selects the deliveries', 'Values'], ...rows];
}
