/**
 * An image of the VM's memory, restored before each run: so a script never depends on what ran before it, on any replica, and
 * nothing stays behind after an exception.
 *
 * Two parts of the memory are left out, because nothing in them outlives a call from the host: the C stack, and the scratch space in which texts
 * are handed to Lua.
 */
import type { LuaVm } from './lua-vm.js';

interface Segment {
  readonly at: number;
  readonly bytes: Buffer;
}

export interface MemoryImage {
  /** All that is restored, each byte once. */
  readonly segments: readonly Segment[];
  /** Size of what the image doesn't share with the one that it was compared with. */
  readonly bytes: number;
}

const PAGE_BYTES = 4096;

export function captureFullImage(vm: LuaVm): MemoryImage {
  const segments = capturedRanges(vm).map(([from, to]) => ({ at: from, bytes: copyRange(vm, from, to) }));
  return { segments, bytes: segments.reduce((sum, { bytes }) => sum + bytes.length, 0) };
}

/** The memory as it is now. Pages that are as in `base` are shared with it. */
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
  // The highest address exists: it was in use when the image was taken, and memory never shrinks.
  const { memory, lua } = vm;
  for (const { at, bytes } of segments) memory.set(bytes, at);
  lua.stackRestore(lua.emscripten_stack_get_base());
  lua.depth.value = 0;
}

function capturedRanges({ lua, heapEnd, scratch }: LuaVm): readonly (readonly [number, number])[] {
  return [
    [0, lua.emscripten_stack_get_end()],
    [lua.emscripten_stack_get_base(), scratch.from],
    [scratch.to, heapEnd],
  ];
}

function copyRange({ memory }: LuaVm, from: number, to: number): Buffer {
  return Buffer.from(memory.subarray(from, to));
}
