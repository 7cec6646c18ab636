import { BadRequestException } from '@nestjs/common';

/**
 * Reads a boolean from a request body.
 *
 * @throws BadRequestException that names the field
 */
export function requiredFlag(field: string, value: unknown): boolean {
  if (typeof value === 'boolean') return value;
  throw new BadRequestException(`${field} must be true or false.`);
}
