/**
 * Access to string values, and the one bound on their size.
 *
 * The bound is a constant of the build and no setting: an entry's outcome may not depend on a node's own configuration.
 */
import type { EditableText, StringRecord, Text, Txn, View } from '../../slot/model/txn.js';
import { CommandError } from '../core/command-spec.js';
import { TOO_LONG, WRONG_TYPE } from '../core/errors.js';

/** The longest string value. Redis' proto-max-bulk-len plays this part there. */
export const valueBytesMax = 64 * 1024 * 1024;

/** The string at `key`; undefined where there is none; WRONGTYPE where there is something else. */
export function getStringRecord(view: View, key: Buffer): StringRecord | undefined {
  const record = view.get(key);
  if (record !== undefined && record.kind !== 'string') throw new CommandError(WRONG_TYPE);
  return record;
}

/** Its bytes behind a handle, which reads no more than is asked for. */
export function openString(view: View, key: Buffer): Text | undefined {
  return getStringRecord(view, key) && view.text(key);
}

export function editString(txn: Txn, key: Buffer): EditableText {
  getStringRecord(txn, key);
  return txn.editText(key);
}

/** All of its bytes. */
export function readString(view: View, key: Buffer): Buffer | undefined {
  const record = getStringRecord(view, key);
  if (record === undefined) return undefined;
  return stringRecordBytes(view, key, record);
}

/** All bytes of the string that is at the key. */
export function stringRecordBytes(view: View, key: Buffer, { value }: StringRecord): Buffer {
  if (Buffer.isBuffer(value)) return value;
  const text = view.text(key);
  return text.slice(0, text.length);
}

/** The bytes of a string that may be a number; of one that is too long for that none, which is no number either. */
export function numericBytes({ value }: StringRecord): Buffer {
  return Buffer.isBuffer(value) ? value : NOT_A_NUMBER;
}

const NOT_A_NUMBER = Buffer.alloc(0);

export function checkValueLength(lengthBytes: number): void {
  if (lengthBytes > valueBytesMax) throw new CommandError(TOO_LONG);
}
