/**
 * Whether a guard injects Nest's `Reflector`, which reads decorators. A guard class that creates a `Reflector` itself
 * is not detected.
 *
 * @param guard a class, an instance or a factory
 * @param inject the tokens that a factory gets
 */
export function injectsReflector(guard: object, inject: readonly unknown[] = []): boolean {
  const type = typeof guard === 'function' ? guard : guard.constructor;
  const parameters = (Reflect.getMetadata('design:paramtypes', type) ?? []) as unknown[];
  const tokens = (Reflect.getMetadata('self:paramtypes', type) ?? []) as { readonly param: unknown }[];
  const properties = (Reflect.getMetadata('self:properties_metadata', type) ?? []) as { readonly type: unknown }[];
  const fieldClasses =
    typeof guard === 'function' ? [] : Object.values(guard).map((value) => Object(value).constructor);
  return [
    ...inject,
    ...parameters,
    ...tokens.map(({ param }) => param),
    ...properties.map(({ type: token }) => token),
    ...fieldClasses,
  ].some(isReflector);
}

/**
 * Whether an injection token is Nest's `Reflector`. It looks for one of its methods, because a minifier may have
 * renamed the class, and an application may have a second copy of `@nestjs/core`.
 */
function isReflector(token: unknown): boolean {
  const { forwardRef, prototype } = Object(token) as { forwardRef?: () => unknown; prototype?: object };
  if (typeof forwardRef === 'function') return isReflector(forwardRef());
  return token === 'Reflector' || (prototype !== undefined && 'getAllAndOverride' in prototype);
}
