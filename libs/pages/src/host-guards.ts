import {
  type CanActivate,
  type ExecutionContext,
  Inject,
  Injectable,
  type OnModuleInit,
  Scope,
  type Type,
} from '@nestjs/common';
import { ApplicationConfig, ContextIdFactory, HttpAdapterHost, ModuleRef } from '@nestjs/core';
import { isObservable, lastValueFrom } from 'rxjs';
import { injectsReflector } from './injects-reflector';

/** The injection token of the guards that the application has configured for our routes. */
export const hostGuardsToken = Symbol('nest-deliveries guards');

/** The guards that the application has configured, provided under {@link hostGuardsToken}. */
export interface ConfiguredGuards {
  readonly guards: readonly (Type<CanActivate> | CanActivate)[];
  /** The option `decorators`. It may be undefined only if no guard reads decorators. */
  readonly decorators: readonly ClassDecorator[] | undefined;
  /**
   * Makes the error for guards that can't protect the routes.
   *
   * @param advice a sentence, after the name of the option
   */
  readonly refuse: (advice: string, options?: { cause?: unknown }) => Error;
}

/** Returns the instance of one guard for a request. */
type GuardResolver = (context: ExecutionContext) => CanActivate | Promise<CanActivate>;

/**
 * Runs the application's guards. It uses the instances that the application already has, whose dependencies its own
 * modules provide. Nest would create new ones in this module, which fails unless their dependencies are global.
 */
@Injectable()
export class HostGuards implements CanActivate, OnModuleInit {
  /** One function for each configured guard, which returns its instance for a request. */
  private resolvers: readonly GuardResolver[] = [];

  constructor(
    private readonly modules: ModuleRef,
    @Inject(hostGuardsToken) private readonly configured: ConfiguredGuards,
    private readonly config: ApplicationConfig,
    private readonly host: HttpAdapterHost,
  ) {}

  async onModuleInit(): Promise<void> {
    this.requireDecorators();
    this.resolvers = await Promise.all(this.configured.guards.map((guard) => this.createResolver(guard)));
  }

  async canActivate(context: ExecutionContext): Promise<boolean> {
    for (const resolveGuard of this.resolvers) {
      const guard = await resolveGuard(context);
      const answer = guard.canActivate(context);
      if (!(await (isObservable(answer) ? lastValueFrom(answer) : answer))) return false;
    }
    return true;
  }

  /** Refuses the start if a guard reads decorators and the routes have none, because most such guards then allow all. */
  private requireDecorators(): void {
    const { decorators, refuse } = this.configured;
    // A worker without HTTP may share the options of the web server, but serves no routes.
    if (decorators !== undefined || !this.host.httpAdapter) return;
    const guard = this.nameGuardWithReflector();
    if (guard === undefined) return;
    throw refuse(
      `decorators is required, since ${guard} injects Reflector, and a guard that finds no decorators may allow everyone. Pass the ` +
        `decorators of your own routes, such as decorators: [Roles(Role.Owner)], or decorators: [] if your guards need none.`,
    );
  }

  /** Names a listed or global guard that injects `Reflector`, if there is one. */
  private nameGuardWithReflector(): string | undefined {
    const listed = this.configured.guards.find((guard) => injectsReflector(guard));
    if (listed) return nameGuard('guard', listed);
    const global =
      this.config.getGlobalGuards().find((guard) => injectsReflector(guard)) ??
      this.config
        .getGlobalRequestGuards()
        .find(({ metatype, inject }) => metatype && injectsReflector(metatype, inject ?? []))?.metatype;
    return global ? nameGuard('global guard', global) : undefined;
  }

  /** Decides at startup how a guard's instance is obtained: as given, created here, shared, or resolved per request. */
  private async createResolver(guard: Type<CanActivate> | CanActivate): Promise<GuardResolver> {
    if (typeof guard !== 'function') return () => guard;
    const scope = this.findScope(guard);
    if (scope === undefined) {
      const created = await this.instantiateGuard(guard);
      return () => created;
    }
    if (scope === Scope.DEFAULT) {
      const existing = this.modules.get(guard, { strict: false });
      return () => existing;
    }
    return (context) => {
      const request = context.switchToHttp().getRequest<Record<string, unknown>>();
      const id = ContextIdFactory.getByRequest(request);
      this.modules.registerRequestByContextId(request, id);
      return this.modules.resolve(guard, id, { strict: false });
    };
  }

  /** Returns the injection scope of a guard, or undefined if no module of the application has this guard. */
  private findScope(guard: Type<CanActivate>): Scope | undefined {
    try {
      return this.modules.introspect(guard).scope ?? Scope.DEFAULT;
    } catch {
      return undefined;
    }
  }

  /** Instantiates a guard that no module of the application provides. */
  private async instantiateGuard(guard: Type<CanActivate>): Promise<CanActivate> {
    try {
      return await this.modules.create(guard);
    } catch (error) {
      throw this.configured.refuse(
        `the guard ${guard.name} can't be created, because a dependency is missing. Add the module that exports it, such as imports: ` +
          `[AuthModule]. ${(error as Error).message.split('\n')[0]}`,
        { cause: error },
      );
    }
  }
}

/** Names a guard in an error. Plain objects and factories have no name that would help. */
function nameGuard(kind: string, guard: object): string {
  const { name } = typeof guard === 'function' ? guard : guard.constructor;
  return ['', 'Object', 'useFactory'].includes(name) ? `a ${kind}` : `the ${kind} ${name}`;
}
