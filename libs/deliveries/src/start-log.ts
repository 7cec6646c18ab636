import { Inject, Injectable, type InjectionToken, type OnModuleInit, type Provider } from '@nestjs/common';
import { HttpAdapterHost } from '@nestjs/core';
import { DeliveriesLogger } from '../../options/src';
import { ChannelRegistry, hasHandlers, KnownHandlers, ProcessReports, Queue } from '../../queue/src';

/** How many handlers, or channels, the line names. It only counts a larger number. */
const maxNamed = 10;

const dashboardRoutesToken = Symbol('nest-deliveries dashboard routes');

/** Logs one line with the handlers, the channels and the dashboard that the module has started with. */
@Injectable()
class StartLog implements OnModuleInit {
  constructor(
    private readonly queue: Queue,
    private readonly channels: ChannelRegistry,
    private readonly handlers: KnownHandlers,
    private readonly reports: ProcessReports,
    private readonly http: HttpAdapterHost,
    @Inject(dashboardRoutesToken) private readonly dashboardRoutes: { readonly startPath: string } | null,
  ) {}

  /** Plans the line for the end of the start, because the application's hooks may open channels. Commands get none. */
  onModuleInit(): void {
    if (!this.queue.options.passive) this.queue.start.afterwards(() => new DeliveriesLogger().log(this.describe()));
  }

  private describe(): string {
    // A process that sends names only what it runs. Any other process names what it records for.
    const { handlers, channels } = this.reports.sends
      ? this.reports.workload
      : { handlers: this.handlers.local, channels: this.channels.names() };
    const handlerNames = handlers.map(({ name }) => name);
    const channelNames = channels.filter((name) => !hasHandlers(name));
    const parts = [...listOrCount('handler', handlerNames), ...listOrCount('channel', channelNames)];
    const onlyRecords = parts.length > 0 && !this.reports.sends;
    if (parts.length === 0) parts.push('no handlers or channels');
    // A worker without HTTP may share the options of the web server, but serves no pages.
    if (this.dashboardRoutes && this.http.httpAdapter) parts.push(`the dashboard at ${this.dashboardRoutes.startPath}`);
    const { name } = this.queue.options;
    const line = `${name === undefined ? 'Started' : `Started "${name}"`} with ${joinWithAnd(parts)}`;
    return onlyRecords ? `${line}. This process has no workers, so it only records.` : line;
  }
}

/** Returns a phrase such as `2 handlers (crm, receipt)` or `11 handlers`, or none if there are no names. */
function listOrCount(noun: string, names: readonly string[]): string[] {
  if (names.length === 0) return [];
  const count = `${names.length} ${noun}${names.length === 1 ? '' : 's'}`;
  return [names.length > maxNamed ? count : `${count} (${names.toSorted().join(', ')})`];
}

const joinWithAnd = (parts: readonly string[]): string =>
  [parts.slice(0, -1).join(', '), parts.at(-1)].filter(Boolean).join(' and ');

/**
 * Returns the providers that log the line.
 *
 * @param dashboardRoutes the token of the dashboard's routes, if the module has a dashboard
 */
export const startLogProviders = (dashboardRoutes: InjectionToken | undefined): Provider[] => [
  StartLog,
  { provide: dashboardRoutesToken, ...(dashboardRoutes ? { useExisting: dashboardRoutes } : { useValue: null }) },
];
