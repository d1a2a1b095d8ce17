/**
 * Bytes of Redis' serialization, read from front to back.
 *
 * They may still be arriving. A read beyond the last byte throws ShortInput, and `whole` then goes back to where it began, so that the caller can
 * feed more and try again. Lengths in the bytes are checked against bounds: a few bytes may claim, or unpack to, gigabytes.
 */
import { plural } from '../util/plural.js';

/** The bytes are not what any Redis writes, or of a kind that isn't known here. */
export class MalformedValue extends Error {
  override readonly name: string = 'MalformedValue';
}

export class ValueTooLarge extends MalformedValue {
  override readonly name = 'ValueTooLarge';
}

export class ShortInput extends Error {
  override readonly name = 'ShortInput';

  constructor(readonly missingBytes: number) {
    super(`${plural(missingBytes, 'more byte')} needed`);
  }
}

/** Memory that an element takes beside its bytes, about. */
const ELEMENT_OVERHEAD_BYTES = 64;

const EMPTY = Buffer.alloc(0);

export class Input {
  private at = 0;

  /**
   * `room` bounds the memory for all that is read. `isLegacy` refuses what nodes below VALUES_LEVEL refuse (cluster/features.ts), because an entry
   * of their log must do the same for ever.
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

  /** Adds bytes. Answers those that were there and have been read, and drops them. */
  feed(chunk: Buffer): Buffer {
    const consumed = this.bytes.subarray(0, this.at);
    this.bytes = this.remaining === 0 ? chunk : Buffer.concat([this.bytes.subarray(this.at), chunk]);
    this.at = 0;
    return consumed;
  }

  /** Runs `read`. Where the input ends too early, nothing counts as read. */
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

  /** Reads the inside of a string that has arrived whole: an end too early is an error there. */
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

  /** Must be called before memory is taken for this many bytes, as the number may be a false claim of the input. */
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

  /** A signed number of 1, 2, 3, 4 or 8 bytes, lowest first, as text. */
  integer(bytes: number): Buffer {
    const encoded = this.take(bytes);
    return toDecimalBytes(bytes === 8 ? encoded.readBigInt64LE() : encoded.readIntLE(0, bytes));
  }
}

export function toDecimalBytes(value: number | bigint): Buffer {
  return Buffer.from(String(value), 'latin1');
}
