import { BadRequestException } from '@nestjs/common';

/**
 * Reads a text from a request body. One that is only white space is refused.
 *
 * @param rule describes `pattern`
 * @throws BadRequestException that names the field and the rule
 */
export function requiredText(field: string, value: unknown, pattern: RegExp, rule: string): string {
  if (typeof value === 'string' && /\S/.test(value) && pattern.test(value)) return value;
  throw new BadRequestException(
    value === undefined ? `${field} is missing: it must be ${rule}.` : `${field} must be ${rule}.`,
  );
}
