import { createTestDatabase, type TestDatabase } from '../../support/test-database';
import { describeInBrowser, TestBrowser } from '../../support/operators/browser';
import { startDashboardApp, type DashboardApp } from '../../support/operators/dashboard-app';
import { jobs, manners, Operator, Stage } from './support/operator-tasks';
import { firstInCi } from '../../support/long-run';

describeInBrowser('an operator', () => {
  let database: TestDatabase;
  let app: DashboardApp;
  let browser: TestBrowser;

  beforeAll(async () => {
    browser = await TestBrowser.launch();
  });
  afterAll(() => browser?.close());

  // Each job gets a new application, because the dashboard caches its chart and workers remember the health of lanes.
  beforeEach(async () => {
    database = await createTestDatabase();
    app = await startDashboardApp(database.url);
  });
  afterEach(async () => {
    await app?.close();
    await database?.drop();
    browser.requireContent();
  });

  describe.each(firstInCi(manners))('with $name', (manner) => {
    // The other jobs combine pages and actions that have their own tests.
    it.each(firstInCi(Object.keys(jobs), 3))('%s', async (name) => {
      const context = await browser.context({
        viewport: manner.viewport,
        javaScriptEnabled: manner.scripts ?? true,
      });
      await context.addCookies([{ name: 'operator', value: 'grace', url: app.url }]);
      const operator = new Operator(await browser.page(context), app.url, manner);
      await expect(jobs[name]!(operator, new Stage(app, database))).resolves.toBeUndefined();
      await context.close();
    });
  });
});
