import * as ts from 'typescript';
import { statementsOf } from './declarations';
import { code } from './generated-table';

const views = 'libs/operations/src/core/views.ts';

const documentedTypes = [
  { returnedBy: '`list`', file: views, name: 'DeliveryPage' },
  { returnedBy: 'Each of its `deliveries`', file: views, name: 'DeliverySummary' },
  { returnedBy: '`show`, in addition', file: views, name: 'DeliveryDetail' },
  { returnedBy: 'Each of its `attemptRows`', file: views, name: 'AttemptView' },
  { returnedBy: 'The testing kit', file: 'libs/testing/src/deliveries-tester.ts', name: 'TestedDelivery' },
];

/** The table of the fields that lists, `show` and the testing kit return, with its head. */
export function returnedFieldCells(): string[][] {
  const rows = documentedTypes.map(({ returnedBy, file, name }) => {
    const { members } = statementsOf(file)
      .filter(ts.isInterfaceDeclaration)
      .find((declaration) => declaration.name.text === name)!;
    return [returnedBy, code(name), members.map((member) => code(member.name!.getText())).join(', ')];
  });
  return [['Returned by', 'Type', 'Fields'], ...rows];
}
