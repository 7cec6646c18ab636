// The upgrade remembers the applications that have run before it, so that none of them is refused as a newcomer.
import { queueImports } from '../support/channels/email-queue';
import { handlerOf, orderPaid } from '../support/handlers/handlers';
import { firstInCi } from '../support/long-run';
import { useEnvironments } from '../queue/channels/applications/support';
import { migrateTo, useNeighbours } from './support/neighbours';

const { connect, databaseAt } = useNeighbours();
const { deploy } = useEnvironments();
const crm = handlerOf(orderPaid, { name: 'crm' });

it.each(firstInCi([77, 65]))(
  'starts the jobs that ran on 1.9.0 at version %i, also one whose report is gone',
  async (version) => {
    const database = await databaseAt(version);
    const { url } = database;
    const reportAs = async (entry: string, schema: string, channels: string[]): Promise<void> => {
      const application = `nest-deliveries (dist/apps/${entry}/main)`;
      const process = { id: crypto.randomUUID(), host: 'a', pid: 1, libraryVersion: '1.9.0', isProduction: true };
      const report = { ...process, application, schema, channels, handlers: [], recorded: {}, age: 0, stops: true };
      await database.query('SELECT deliveries.report_process($1)', [{ ...report, livesFor: 0 }]);
      await database.query('SELECT deliveries.report_event_retention($1, 1000)', [report.id]);
    };
    const expireReports = () => database.query('DELETE FROM deliveries.delivery_processes');
    await reportAs('weekly', 'public', []);
    await expireReports();
    await reportAs('nightly', 'public', []);
    await reportAs('main', 'billing', ['handlers']);
    await migrateTo(await connect(url));
    await expireReports();

    const from = (sender: string) => ({ url, imports: queueImports(undefined, { from: `${sender}@shop.example` }) });
    await deploy([crm], from('hello'));
    for (const application of ['weekly', 'nightly']) await deploy([], { ...from(application), application, run: [] });
    await deploy([crm], { url, ownSchema: 'billing' });
    await expect(deploy([], { ...from('blog'), application: 'blog', run: [] })).rejects.toThrow(/blog@shop\.example/);
    await expect(deploy([crm], { url, application: 'nightly', ownSchema: 'staging' })).rejects.toThrow(/handler "crm"/);
  },
);
