import type * as Nodemailer from 'nodemailer';
import { installAdvice } from '../../../options/src';
import { EmailOptionsError } from '../errors';

/** Returns the error for a part of nodemailer that can't be loaded. */
export const missingNodemailerError = (cause: unknown): EmailOptionsError =>
  new EmailOptionsError(`EmailModule needs nodemailer. ${installAdvice('nodemailer', cause)}.`, { cause });

/**
 * Loads nodemailer, which is an optional dependency.
 *
 * @throws EmailOptionsError
 */
export function loadNodemailer(): typeof Nodemailer {
  try {
    return require('nodemailer') as typeof Nodemailer;
  } catch (error) {
    throw missingNodemailerError(error);
  }
}
