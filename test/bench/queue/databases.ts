import { Client } from 'pg';

const drop = (name: string): string => `DROP DATABASE IF EXISTS ${name} WITH (FORCE)`;

/** Databases that are prepared once and copied for each run, so that all runs start with the same pages and statistics. */
export class Databases {
  private readonly prepared = new Map<string, { readonly name: string; readonly ready: Promise<void> }>();
  private readonly copies = new Set<string>();

  constructor(readonly adminUrl: string) {}

  /**
   * Prepares a database, unless one with this key exists.
   *
   * @returns its name
   */
  async template(key: string, prepare: (url: string) => Promise<void>): Promise<string> {
    let template = this.prepared.get(key);
    if (!template) {
      const name = `bench_template_${this.prepared.size}`;
      template = { name, ready: this.make(name, 'template0').then(() => prepare(this.urlOf(name))) };
      this.prepared.set(key, template);
    }
    await template.ready;
    return template.name;
  }

  /** @returns the URL of the copy, which replaces the previous one with this number */
  async copyOf(template: string, number = 0): Promise<string> {
    const name = `bench_run_${number}`;
    this.copies.add(name);
    await this.make(name, template);
    return this.urlOf(name);
  }

  async dropCopies(): Promise<void> {
    await this.asAdmin([...this.copies].map(drop));
    this.copies.clear();
  }

  async dropAll(): Promise<void> {
    await this.dropCopies();
    await this.asAdmin([...this.prepared.values()].map(({ name }) => drop(name)));
    this.prepared.clear();
  }

  private async make(name: string, template: string): Promise<void> {
    await this.asAdmin([
      drop(name),
      // Copies files instead of writing WAL, and leaves no dirty pages that would affect the measurement.
      `CREATE DATABASE ${name} TEMPLATE ${template} STRATEGY file_copy`,
      'CHECKPOINT',
    ]);
  }

  private async asAdmin(statements: readonly string[]): Promise<void> {
    const client = new Client({ connectionString: this.adminUrl });
    await client.connect();
    try {
      for (const statement of statements) await client.query(statement);
    } finally {
      await client.end();
    }
  }

  private urlOf(name: string): string {
    const url = new URL(this.adminUrl);
    url.pathname = `/${name}`;
    return url.toString();
  }
}
