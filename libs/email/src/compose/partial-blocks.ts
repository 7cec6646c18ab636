// oxlint-disable-next-line typescript/triple-slash-reference -- keeps the types in the published declarations
/// <reference types="handlebars" preserve="true" />
import { parse, Visitor } from 'handlebars';

/*
 * Handlebars renders the block of `{{#> part a=b}}…{{/part}}` in the partial's context, which shifts `../` and can hide
 * fields. The template check resolves names where they are written. The two functions here make rendering do the same.
 */

/** The options that Handlebars passes when it calls a partial: the named arguments and the block. */
interface PartialCall {
  readonly hash?: Readonly<Record<string, unknown>>;
  readonly fn?: (context: unknown, options: unknown) => string;
}

/** The part of Handlebars' runtime that calls partials. */
interface HandlebarsRuntime {
  invokePartial(partial: unknown, context: unknown, call: PartialCall): unknown;
}

/** Adds the hidden arguments `$caller` and `$argument` to each call of a partial with a block. */
class CallerVisitor extends Visitor {
  override PartialBlockStatement(statement: hbs.AST.PartialBlockStatement): void {
    const { hash } = parse('{{> part $caller=this $argument=this}}').body[0] as hbs.AST.PartialStatement;
    if (statement.params[0]) hash.pairs[1]!.value = statement.params[0];
    statement.hash = { ...hash, pairs: [...(statement.hash?.pairs ?? []), ...hash.pairs] };
    this.accept(statement.program);
  }
}

/** Makes each partial with a block also receive the caller's context. */
export function passCallerContext(program: hbs.AST.Program): hbs.AST.Program {
  new CallerVisitor().accept(program);
  return program;
}

/** Makes an instance of Handlebars render a partial's block in the context of its caller. */
export function bindBlocksToCaller<Instance extends { readonly VM: object }>(handlebars: Instance): Instance {
  const runtime = handlebars.VM as HandlebarsRuntime;
  const invokePartial: HandlebarsRuntime['invokePartial'] = (partial, context, call) => {
    const { $caller, $argument, ...named } = call.hash ?? {};
    const { fn } = call;
    if (!fn || $caller === undefined) return runtime.invokePartial(partial, context, call);
    // Handlebars has merged the named values into the argument, which turns a list into an object.
    const partialContext = Object.keys(named).length > 0 ? context : $argument;
    return runtime.invokePartial(partial, partialContext, { ...call, fn: (_context, options) => fn($caller, options) });
  };
  return Object.assign(handlebars, { VM: { ...runtime, invokePartial } });
}
