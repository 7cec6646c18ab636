import * as ts from 'typescript';
import type { Schema } from '../../libs/pages/src';

/** What the types of an API don't say. Each set has the declarations of some fields. */
export interface FieldNotes {
  readonly uuid: ReadonlySet<ts.Declaration>;
  readonly alwaysPresent: ReadonlySet<ts.Declaration>;
  readonly undescribed: ReadonlySet<ts.Declaration>;
}

/** Where a value stands. */
interface Place {
  /** The path of fields that leads to the value, for errors. */
  readonly path: string;
  /** The objects that contain the value, outermost first. */
  readonly parents: readonly ts.Type[];
  readonly isUndescribed?: boolean;
}

const { TypeFlags } = ts;
const hasFlags = (flags: ts.TypeFlags) => (type: ts.Type) => (type.flags & flags) !== 0;
const membersOf = (type: ts.Type): ts.Type[] => (type.isUnion() ? type.types : [type]);

/** Describes TypeScript types, as `JSON.stringify` writes their values, in the schemas of OpenAPI 3.0. */
export class SchemaWriter {
  /** @param modelNames the objects to which the fields of a model refer by name. Others are described in place. */
  constructor(
    private readonly checker: ts.TypeChecker,
    private readonly notes: FieldNotes,
    private readonly modelNames: ReadonlyMap<ts.Type, string>,
  ) {}

  /** @throws Error if the type contains something that JSON doesn't have, such as a function */
  describe(name: string, type: ts.Type): Schema {
    return this.describeUnion(membersOf(type), { path: name, parents: [] });
  }

  private describeUnion(members: readonly ts.Type[], place: Place): Schema {
    // The compiler also gives `any` to a type that it can't resolve.
    if (members.some(hasFlags(TypeFlags.Any))) throw new Error(`${place.path} has the type any, or a type error.`);
    if (members.some(hasFlags(TypeFlags.Unknown))) return {};
    const objects = members.filter(hasFlags(TypeFlags.Object | TypeFlags.Intersection | TypeFlags.NonPrimitive));
    const dates = objects.filter(({ symbol }) => symbol?.name === 'Date');
    const lists = objects.filter((type) => this.checker.isArrayType(type));
    const records = objects.filter((type) => !dates.includes(type) && !lists.includes(type));
    const strings = members.filter(hasFlags(TypeFlags.StringLike));
    const choices: Schema[] = [
      ...(lists.length > 0 ? [this.describeList(lists, place)] : []),
      ...(records.length > 0 ? [this.describeObject(records, place)] : []),
      ...(dates.length > 0 ? [{ type: 'string', format: 'date-time' }] : []),
      ...(strings.length > 0 ? [place.isUndescribed ? { type: 'string' } : describeString(strings)] : []),
      ...(members.some(hasFlags(TypeFlags.NumberLike)) ? [{ type: 'number' }] : []),
      ...(members.some(hasFlags(TypeFlags.BooleanLike)) ? [{ type: 'boolean' }] : []),
    ];
    if (choices.length === 0) throw new Error(`${place.path} has a type that JSON can't contain.`);
    const schema = choices.length === 1 ? choices[0]! : { oneOf: choices };
    if (!members.some(hasFlags(TypeFlags.Null))) return schema;
    // In OpenAPI 3.0, `nullable` alone doesn't add null to a list of choices.
    return { ...schema, ...(schema.enum && { enum: [...schema.enum, null] }), nullable: true };
  }

  private describeList(lists: readonly ts.Type[], place: Place): Schema {
    const items = lists.flatMap((list) => membersOf(list.getNumberIndexType()!));
    return { type: 'array', items: this.describeUnion(items, place) };
  }

  /** Describes the variants of a union as one object, which requires the fields that all of them have. */
  private describeObject(variants: readonly ts.Type[], { path, parents, isUndescribed }: Place): Schema {
    const first = variants[0]!;
    if (isUndescribed || parents.includes(first)) return { type: 'object' };
    if (first.getCallSignatures().length > 0) throw new Error(`${path} is a function, which JSON can't contain.`);
    const modelName = variants.length === 1 && parents.length === 1 ? this.modelNames.get(first) : undefined;
    if (modelName) return { $ref: modelName };

    const inside = (name: string): Place => ({ path: `${path}.${name}`, parents: [...parents, first] });
    const values = first.getStringIndexType();
    if (values) return { type: 'object', additionalProperties: this.describeUnion(membersOf(values), inside('*')) };

    const properties: Record<string, Schema> = {};
    const required: string[] = [];
    const fields = variants.flatMap((variant) => variant.getProperties());
    for (const name of new Set(variants.flatMap(fieldNames))) {
      const declared = fields.filter((field) => field.name === name);
      properties[name] = this.describeField(declared, inside(name));
      if (declared.filter((field) => this.isAlwaysPresent(field)).length === variants.length) required.push(name);
    }
    // OpenAPI 3.0 forbids an empty list.
    return { type: 'object', properties, ...(required.length > 0 && { required }) };
  }

  /** @param declared the field in each variant of its object that has it */
  private describeField(declared: readonly ts.Symbol[], place: Place): Schema {
    const members = declared.flatMap((field) => membersOf(this.checker.getTypeOfSymbol(field)));
    const isUndescribed = declared.some((field) => this.hasNote(field, 'undescribed'));
    const isUuid = declared.some((field) => this.hasNote(field, 'uuid'));
    // The comment of one variant may be wrong for the others.
    const description = declared.length === 1 && this.commentOf(declared[0]!);
    return {
      ...this.describeUnion(members, { ...place, isUndescribed }),
      ...(isUuid && { format: 'uuid' }),
      ...(description && { description }),
    };
  }

  private isAlwaysPresent(field: ts.Symbol): boolean {
    const mayBeUndefined = membersOf(this.checker.getTypeOfSymbol(field)).some(
      hasFlags(TypeFlags.Undefined | TypeFlags.Unknown),
    );
    const isOptional = (field.flags & ts.SymbolFlags.Optional) !== 0 || mayBeUndefined;
    return !isOptional || this.hasNote(field, 'alwaysPresent');
  }

  private hasNote({ declarations = [] }: ts.Symbol, note: keyof FieldNotes): boolean {
    return declarations.some((declaration) => this.notes[note].has(declaration));
  }

  private commentOf(field: ts.Symbol): string {
    const comment = ts.displayPartsToString(field.getDocumentationComment(this.checker));
    return comment
      .replaceAll(/{@link ([^}]+?) ?}/g, '`$1`')
      .replaceAll(/\r?\n(?!- ) */g, ' ')
      .replaceAll(/(?<=^|\. )`undefined`/g, 'Missing')
      .replaceAll('`undefined`', 'missing');
  }
}

/** Lists the names of an object's fields, the inherited ones first. It may repeat a name. */
function fieldNames(type: ts.Type): string[] {
  const inherited = (type.getBaseTypes() ?? []).flatMap(fieldNames);
  return [...inherited, ...type.getProperties().map(({ name }) => name)];
}

function describeString(members: readonly ts.Type[]): Schema {
  if (!members.every((member) => member.isStringLiteral())) return { type: 'string' };
  // The compiler orders a union by when it first met each string, which changes with unrelated code.
  return { type: 'string', enum: [...new Set(members.map(({ value }) => value))].toSorted() };
}
