/**
 * Snapshots of the Lua VM's memory. An image is restored before every run, so that a script never depends on
 * what ran before it on any replica, and so that an exception leaves no state behind.
 *
 * Images exclude two regions whose contents never outlive a call from the host: the C stack, and the scratch
 * buffer through which strings are passed to Lua.
 */
import { unpooledCopy } from '../../util/bytes.js';
import type { LuaVm } from './lua-vm.js';

interface Segment {
  readonly at: number;
  readonly bytes: Buffer;
}

export interface MemoryImage {
  /** The non-overlapping memory segments to restore. */
  readonly segments: readonly Segment[];
  /** The number of bytes that this image does not share with its base image. */
  readonly bytes: number;
}

const PAGE_BYTES = 4096;

export function captureFullImage(vm: LuaVm): MemoryImage {
  const segments = capturedRanges(vm).map(([from, to]) => ({ at: from, bytes: copyRange(vm, from, to) }));
  return { segments, bytes: segments.reduce((sum, { bytes }) => sum + bytes.length, 0) };
}

/**
 * Captures the current memory. Pages that are unchanged from `base` are shared with it instead of being
 * copied.
 */
export function captureSharedImage(vm: LuaVm, base: MemoryImage): MemoryImage {
  const segments: Segment[] = [];
  let ownBytes = 0;
  capturedRanges(vm).forEach(([from, to], range) => {
    const baseBytes = base.segments[range]!.bytes;
    const isPageUnchanged = (at: number): boolean => {
      const end = Math.min(at + PAGE_BYTES, to);
      return (
        end - from <= baseBytes.length && vm.memory.compare(baseBytes, at - from, end - from, at, end) === 0
      );
    };
    for (let at = from, end = from; at < to; at = end) {
      const isShared = isPageUnchanged(at);
      do end = Math.min(end + PAGE_BYTES, to);
      while (end < to && isPageUnchanged(end) === isShared);
      segments.push({
        at,
        bytes: isShared ? baseBytes.subarray(at - from, end - from) : copyRange(vm, at, end),
      });
      if (!isShared) ownBytes += end - at;
    }
  });
  return { segments, bytes: ownBytes };
}

export function restoreImage(vm: LuaVm, { segments }: MemoryImage): void {
  // The image may come from a larger VM, which has been replaced since (`Sandbox.shrink`).
  const last = segments.at(-1)!;
  const end = last.at + last.bytes.length;
  if (end > vm.memory.length) vm.grow(end);
  const { memory, lua } = vm;
  for (const { at, bytes } of segments) memory.set(bytes, at);
  lua.stackRestore(lua.emscripten_stack_get_base());
  lua.depth.value = 0;
  if (vm.suspender !== undefined) lua.isJumping.value = 0;
}

function capturedRanges({ lua, heapEnd, scratch }: LuaVm): readonly (readonly [number, number])[] {
  return [
    [0, lua.emscripten_stack_get_end()],
    [lua.emscripten_stack_get_base(), scratch.from],
    [scratch.to, heapEnd],
  ];
}

function copyRange({ memory }: LuaVm, from: number, to: number): Buffer {
  return unpooledCopy(memory.subarray(from, to));
}
