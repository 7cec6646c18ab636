// A TypeDoc plugin that groups the API reference by task. In an entry point's index.ts, a one-line comment without a
// full stop, such as `// Recording`, is the heading of the exports below it.

/** Maps the exported names to their headings, in the order of the file. */
function headingsIn(source) {
  const headings = new Map();
  let heading = 'Set up';
  for (const statement of source.statements) {
    heading = /^\s*\/\/ ([^.\n]+)\n/.exec(statement.getFullText())?.[1] ?? heading;
    for (const { name } of statement.exportClause?.elements ?? [statement]) if (name) headings.set(name.text, heading);
  }
  return headings;
}

function regroup(entryPoint, headings) {
  // TypeDoc is installed outside node_modules, so its classes can't be imported here.
  const Group = entryPoint.groups[0].constructor;
  const groups = new Map([...headings.values()].map((title) => [title, new Group(title, entryPoint)]));
  for (const [name, heading] of headings) {
    for (const child of entryPoint.children.filter((each) => each.name === name)) {
      groups.get(heading).children.push(child);
    }
  }
  const missed = entryPoint.children.find(({ name }) => !headings.has(name));
  if (missed) throw new Error(`${entryPoint.name} must export ${missed.name} by name, or the reference omits it.`);
  entryPoint.groups = [...groups.values()].filter(({ children }) => children.length > 0);
}

export function load({ converter }) {
  converter.on('end', (context) => {
    for (const entryPoint of context.project.children) {
      regroup(entryPoint, headingsIn(context.getSymbolFromReflection(entryPoint).valueDeclaration));
    }
  });
}
