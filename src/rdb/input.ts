/**
 * A cursor over RDB-encoded bytes, shared by the RDB file reader and RESTORE.
 *
 * The input may be incomplete. Reading past its end throws `ShortInput`, and `atomically` then rewinds the
 * cursor so that the caller can add more input and retry. Allocations are charged against a memory budget,
 * because a few bytes of input can claim, or decompress to, gigabytes.
 */
import { plural } from '../util/plural.js';

/** The input is not valid RDB data, or uses an encoding that Talus does not support. */
export class MalformedValue extends Error {
  override readonly name: string = 'MalformedValue';
}

export class ValueTooLarge extends MalformedValue {
  override readonly name = 'ValueTooLarge';
}

/** Thrown when more input is needed to continue parsing. */
export class ShortInput extends Error {
  override readonly name = 'ShortInput';

  constructor(readonly missingBytes: number) {
    super(`${plural(missingBytes, 'more byte')} needed`);
  }
}

/** The approximate memory overhead of an element, in addition to its data. */
const ELEMENT_OVERHEAD_BYTES = 64;

const EMPTY = Buffer.alloc(0);

export class Input {
  private at = 0;

  /**
   * `budget` limits the total memory for everything that is read. `isLegacy` rejects the input that nodes
   * below `NEW_DUMP_FORMATS_LEVEL` reject (cluster/features.ts), because replaying a log entry from that
   * level must always give the same result.
   */
  constructor(
    private bytes: Buffer = EMPTY,
    private readonly budget = { bytes: Number.POSITIVE_INFINITY },
    readonly isLegacy = false,
  ) {}

  get position(): number {
    return this.at;
  }

  get remaining(): number {
    return this.bytes.length - this.at;
  }

  /** Appends input. Discards the bytes that have already been read, and returns them. */
  feed(chunk: Buffer): Buffer {
    const consumed = this.bytes.subarray(0, this.at);
    this.bytes = this.remaining === 0 ? chunk : Buffer.concat([this.bytes.subarray(this.at), chunk]);
    this.at = 0;
    return consumed;
  }

  /** Runs `read`. If it runs out of input, restores the position and the budget before rethrowing. */
  atomically<Result>(read: () => Result): Result {
    const { at } = this;
    const { bytes } = this.budget;
    try {
      return read();
    } catch (thrown) {
      if (thrown instanceof ShortInput) {
        this.at = at;
        this.budget.bytes = bytes;
      }
      throw thrown;
    }
  }

  /**
   * Parses a structure that is nested in a complete string. Running out of input is an error here, and so are
   * leftover bytes.
   */
  readNested<Result>(bytes: Buffer, read: (input: Input) => Result): Result {
    const input = new Input(bytes, this.budget, this.isLegacy);
    try {
      const result = read(input);
      if (input.remaining > 0) throw new MalformedValue('unexpected bytes after the end of the value');
      return result;
    } catch (thrown) {
      throw thrown instanceof ShortInput ? new MalformedValue('the value is truncated') : thrown;
    }
  }

  /**
   * Charges an allocation to the memory budget. Call it before allocating, because the size comes from
   * untrusted input.
   */
  charge(bytes: number): void {
    this.budget.bytes -= bytes + ELEMENT_OVERHEAD_BYTES;
    if (this.budget.bytes < 0) throw new ValueTooLarge('the value exceeds the memory limit');
  }

  take(length: number): Buffer {
    if (length > this.remaining) throw new ShortInput(length - this.remaining);
    this.at += length;
    return this.bytes.subarray(this.at - length, this.at);
  }

  u8(): number {
    if (this.remaining === 0) throw new ShortInput(1);
    return this.bytes[this.at++]!;
  }

  u16(): number {
    return this.take(2).readUInt16LE();
  }

  u32(): number {
    return this.take(4).readUInt32LE();
  }

  /** Reads a little-endian signed integer of 1, 2, 3, 4 or 8 bytes, and returns it as decimal text. */
  integer(bytes: number): Buffer {
    const encoded = this.take(bytes);
    return toDecimalBytes(bytes === 8 ? encoded.readBigInt64LE() : encoded.readIntLE(0, bytes));
  }
}

export function toDecimalBytes(value: number | bigint): Buffer {
  return Buffer.from(String(value), 'latin1');
}
