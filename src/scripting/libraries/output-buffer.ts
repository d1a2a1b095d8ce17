/** A reusable, growable byte buffer in which the Lua libraries build their output. */
import { MEMORY_BYTES_MAX, ScriptLimit } from '../vm/limits.js';
import type { LuaVm } from '../vm/lua-vm.js';

const RETAINED_BYTES_MAX = 1_048_576;

export class OutputBuffer {
  private buffer = Buffer.allocUnsafe(4096);
  private view = createView(this.buffer);
  length = 0;

  reset(): void {
    this.length = 0;
    if (this.buffer.length > RETAINED_BYTES_MAX) this.allocate(4096);
  }

  byte(value: number): void {
    if (this.length === this.buffer.length) this.reserve(1);
    this.buffer[this.length++] = value;
  }

  text(text: string): void {
    this.reserve(text.length);
    this.length += this.buffer.write(text, this.length, 'latin1');
  }

  /** Appends a range of the VM's memory. */
  copyFromVm({ memory }: LuaVm, from: number, to: number): void {
    if (to <= from) return;
    this.reserve(to - from);
    memory.copy(this.buffer, this.length, from, to);
    this.length += to - from;
  }

  /** Appends `value` as a big-endian integer of the given size. */
  bigEndian(value: number, bytes: number): void {
    for (let shift = (bytes - 1) * 8; shift >= 0; shift -= 8) this.byte(Math.floor(value / 2 ** shift) & 255);
  }

  double(value: number, isLittleEndian: boolean): void {
    this.reserve(8);
    // Write a fixed NaN, because the sign of a NaN differs between CPUs.
    if (Number.isNaN(value)) this.view.setBigUint64(this.length, NAN_BITS, isLittleEndian);
    else this.view.setFloat64(this.length, value, isLittleEndian);
    this.length += 8;
  }

  float(value: number, isLittleEndian: boolean): void {
    this.reserve(4);
    if (Number.isNaN(value)) this.view.setUint32(this.length, FLOAT_NAN_BITS, isLittleEndian);
    else this.view.setFloat32(this.length, value, isLittleEndian);
    this.length += 4;
  }

  long(value: bigint, isLittleEndian: boolean): void {
    this.reserve(8);
    this.view.setBigUint64(this.length, value, isLittleEndian);
    this.length += 8;
  }

  /** The contents of the buffer. The result is only valid until the buffer is used again. */
  get bytes(): Buffer {
    return this.buffer.subarray(0, this.length);
  }

  private reserve(count: number): void {
    if (this.length + count <= this.buffer.length) return;
    // The output is for the VM, which could not hold it.
    if (this.length + count > MEMORY_BYTES_MAX) throw new ScriptLimit('memory');
    const { bytes } = this;
    this.allocate(Math.min(MEMORY_BYTES_MAX, Math.max(this.buffer.length * 2, this.length + count)));
    bytes.copy(this.buffer);
  }

  private allocate(capacity: number): void {
    this.buffer = Buffer.allocUnsafe(capacity);
    this.view = createView(this.buffer);
  }
}

const NAN_BITS = 0xfff8000000000000n;
const FLOAT_NAN_BITS = 0xffc00000;

function createView({ buffer, byteOffset, length }: Buffer): DataView {
  return new DataView(buffer, byteOffset, length);
}
