/**
 * Helpers for accessing string values, and the limit on their size.
 *
 * The limit is a constant instead of a setting, because the result of applying a log entry must not depend on
 * a node's configuration.
 */
import type { EditableText, StringRecord, Text, Txn, View } from '../../slot/model/txn.js';
import { CommandError } from '../core/command-spec.js';
import { TOO_LONG, WRONG_TYPE } from '../core/errors.js';

/** The maximum length of a string value. It corresponds to Redis' `proto-max-bulk-len`. */
export const valueBytesMax = 64 * 1024 * 1024;

/**
 * Returns the record of the string at `key`, or undefined if the key does not exist. Throws WRONGTYPE if it
 * holds another type.
 */
export function getStringRecord(view: View, key: Buffer): StringRecord | undefined {
  const record = view.get(key);
  if (record !== undefined && record.kind !== 'string') throw new CommandError(WRONG_TYPE);
  return record;
}

/** Returns a handle to the string at `key`, which loads only the parts that are read. */
export function openString(view: View, key: Buffer): Text | undefined {
  return getStringRecord(view, key) && view.text(key);
}

export function editString(txn: Txn, key: Buffer): EditableText {
  getStringRecord(txn, key);
  return txn.editText(key);
}

/** Returns all bytes of the string at `key`, or undefined if the key does not exist. */
export function readString(view: View, key: Buffer): Buffer | undefined {
  const record = getStringRecord(view, key);
  if (record === undefined) return undefined;
  return stringRecordBytes(view, key, record);
}

/** Returns all bytes of a string whose record has already been read. */
export function stringRecordBytes(view: View, key: Buffer, { value }: StringRecord): Buffer {
  if (Buffer.isBuffer(value)) return value;
  const text = view.text(key);
  return text.slice(0, text.length);
}

/**
 * Returns the bytes to parse as a number. A string that is stored in pages is too long to be one, so an empty
 * Buffer is returned, which also fails to parse.
 */
export function numericBytes({ value }: StringRecord): Buffer {
  return Buffer.isBuffer(value) ? value : NOT_A_NUMBER;
}

const NOT_A_NUMBER = Buffer.alloc(0);

export function checkValueLength(lengthBytes: number): void {
  if (lengthBytes > valueBytesMax) throw new CommandError(TOO_LONG);
}
