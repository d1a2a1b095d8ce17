import assert from 'node:assert/strict';
import { PmError } from '../../src/pm/errors.js';

/** Returns a check for `assert.rejects` that requires an error of this class, code and message. */
export function rejection(
  code: string,
  message: RegExp,
  type: new (...args: never[]) => Error & { code: string } = PmError,
) {
  return (error: unknown): boolean => {
    assert.ok(error instanceof type, String(error));
    assert.equal(error.code, code);
    assert.match(error.message, message);
    return true;
  };
}
