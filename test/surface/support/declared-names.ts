import * as ts from 'typescript';

/** The compiler dissolves this alias in a union. */
const duration = /(`\$\{number\}[a-z]+` \| ){4}`\$\{number\}[a-z]+`/;
const tags = ['deprecated', 'internal'];

/** A line for each export of an entry point, for each of its members, and for each option, however deeply it is nested. */
export function declaredNames(program: ts.Program, build: string, entryPoint: string, file: string): string[] {
  const checker = program.getTypeChecker();

  const isOurs = (symbol: ts.Symbol): boolean =>
    (symbol.declarations ?? []).some((each) => each.getSourceFile().fileName.startsWith(build));

  const isPublic = ({ declarations = [], name }: ts.Symbol): boolean =>
    !/^(#|__@|prototype$)/.test(name) &&
    declarations.every((each) => !(ts.getCombinedModifierFlags(each) & ts.ModifierFlags.Private));

  const membersOf = (type: ts.Type): ts.Symbol[] =>
    (type.isUnion() ? type.types : [type]).flatMap((each) =>
      checker.getPropertiesOfType(each).filter((member) => isOurs(member) && isPublic(member)),
    );

  /** Instances of classes are values of an option, not groups of options. */
  const optionsOf = (type: ts.Type): ts.Symbol[] =>
    (type.isUnion() ? type.types : [type]).flatMap((each) => {
      const [element] = checker.isArrayType(each) ? checker.getTypeArguments(each as ts.TypeReference) : [];
      if (element) return optionsOf(element);
      const entry = each.flags & ts.TypeFlags.Object ? each.getStringIndexType() : undefined;
      if (entry) return optionsOf(entry);
      return (each.getSymbol()?.flags ?? 0) & ts.SymbolFlags.Class ? [] : membersOf(each);
    });

  function optionLines(path: string, type: ts.Type, depth = 0): string[] {
    return optionsOf(type).flatMap((option) => {
      const [name, own] = [`${path}.${option.name}`, checker.getNonNullableType(checker.getTypeOfSymbol(option))];
      const nested = depth < 3 ? optionLines(name, own, depth + 1) : [];
      const written = checker.typeToString(own, undefined, ts.TypeFormatFlags.NoTruncation);
      const text = nested.length > 0 ? '{…}' : written.replace(duration, 'Duration');
      const need = option.flags & ts.SymbolFlags.Optional ? '' : ' (required)';
      return [`option ${entryPoint} ${name}: ${text}${need}${tagsOf(option)}`, ...nested];
    });
  }

  function codeLines(name: string, type: ts.Type): string[] {
    const code = type.getProperty('stack') && type.getProperty('code');
    const codes = code && checker.getTypeOfSymbol(code);
    return (codes?.isUnion() ? codes.types : [codes]).flatMap((each) =>
      each?.isStringLiteral() ? [`error ${each.value}: ${name}`] : [],
    );
  }

  const module = checker.getSymbolAtLocation(program.getSourceFile(file)!)!;
  return checker.getExportsOfModule(module).flatMap((exported) => {
    const { name } = exported;
    const symbol = exported.flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
    const isValue = (symbol.flags & ts.SymbolFlags.Value) !== 0 && !isTypeOnly(exported);
    const type = symbol.flags & ts.SymbolFlags.Type ? checker.getDeclaredTypeOfSymbol(symbol) : undefined;
    const memberLines = (owner: string, of: ts.Type): string[] =>
      membersOf(of).map((member) => `member ${entryPoint} ${owner}${member.name}${tagsOf(member)}`);
    const isOptions = /(Options|Settings)$/.test(name);
    return [
      ...(isValue ? [`export ${entryPoint} ${name}${tagsOf(exported, symbol)}`] : []),
      ...(type || !isValue ? [`type ${entryPoint} ${name}${tagsOf(exported, symbol)}`] : []),
      ...(isValue ? memberLines(`${name}.`, checker.getTypeOfSymbol(symbol)) : []),
      ...(type ? (isOptions ? optionLines(name, type) : memberLines(`${name}#`, type)) : []),
      ...(type ? codeLines(name, type) : []),
    ];
  });
}

const isTypeOnly = ({ declarations = [] }: ts.Symbol): boolean =>
  declarations.some((each) => ts.isTypeOnlyExportDeclaration(each));

/**
 * A tag may be on the declaration, on the name in the list of exports, or on the whole list. Of a method's overloads,
 * the first counts.
 */
function tagsOf(...symbols: ts.Symbol[]): string {
  const found = symbols
    .flatMap(({ declarations = [], flags }) =>
      flags & ts.SymbolFlags.Method ? declarations.slice(0, 1) : declarations,
    )
    .flatMap((each): ts.Node[] => (ts.isExportSpecifier(each) ? [each, each.parent.parent] : [each]))
    .flatMap((each) => ts.getJSDocTags(each).map(({ tagName }) => tagName.text));
  return tags.map((tag) => (found.includes(tag) ? ` @${tag}` : '')).join('');
}
