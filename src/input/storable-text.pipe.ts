import { type ArgumentMetadata, BadRequestException, type PipeTransform } from '@nestjs/common';

/** PostgreSQL stores a NUL character in no text, and half of a surrogate pair in no JSON. */
const unstorableCharacter = /[\0\p{Cs}]/u;

/** Refuses a body, query or path with a text that PostgreSQL can't store, so that no route needs its own check. */
export class StorableTextPipe implements PipeTransform {
  transform(input: unknown, { type, data }: ArgumentMetadata): unknown {
    // Custom parameters are sessions and verified webhooks.
    if (type === 'custom') return input;
    // A recursion would overflow the stack for a deeply nested body.
    const fields = [{ name: data ?? `The ${type}`, value: input }];
    for (const { name, value } of fields) {
      if (typeof value === 'string' && unstorableCharacter.test(value)) {
        throw new BadRequestException(`${name} must not contain a NUL character or half of a surrogate pair.`);
      }
      if (typeof value !== 'object' || value === null || Buffer.isBuffer(value)) continue;
      for (const [key, part] of Object.entries(value)) {
        fields.push({ name: Array.isArray(value) ? name : key, value: part });
      }
    }
    return input;
  }
}
