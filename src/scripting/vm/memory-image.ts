/**
 * Snapshots of the Lua VM's memory. An image is restored before every run, so that a script never depends on
 * what ran before it on any replica, and so that an exception leaves no state behind.
 *
 * Images exclude two regions whose contents never outlive a call from the host: the C stack, and the scratch
 * buffer through which strings are passed to Lua.
 */
import { invariant } from '../../util/assert.js';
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

type Range = readonly [from: number, to: number];

const PAGE_BYTES = 4096;
/**
 * The layout of a region in emmalloc, the VM's allocator. Its first and last words hold its size, and the data is in between.
 * A free region has only its links, in the first `headerBytes`, and `freeFlag` in its last word.
 */
const REGION = { wordBytes: 4, headerBytes: 16, freeFlag: 1 };

export function captureFullImage(vm: LuaVm): MemoryImage {
  const segments = capturedRanges(vm).map(([from, to]) => ({ at: from, bytes: copyRange(vm, from, to) }));
  return { segments, bytes: segments.reduce((sum, { bytes }) => sum + bytes.length, 0) };
}

/**
 * Captures the current memory. Pages that are unchanged from `base` are shared with it instead of being
 * copied. The heap never shrinks, so the image of a VM that has run for long should omit its free memory.
 */
export function captureSharedImage(vm: LuaVm, base: MemoryImage, omitsFreeMemory = false): MemoryImage {
  const segments: Segment[] = [];
  let ownBytes = 0;
  const ranges = capturedRanges(vm);
  for (const [start, to] of omitsFreeMemory ? [...ranges.slice(0, -1), ...usedHeapRanges(vm)] : ranges) {
    const { at: from, bytes: baseBytes } = base.segments.findLast(({ at }) => at <= start)!;
    const isPageUnchanged = (at: number): boolean => {
      const end = Math.min(at + PAGE_BYTES, to);
      return (
        end - from <= baseBytes.length && vm.memory.compare(baseBytes, at - from, end - from, at, end) === 0
      );
    };
    for (let at = start, end = start; at < to; at = end) {
      const isShared = isPageUnchanged(at);
      do end = Math.min(end + PAGE_BYTES, to);
      while (end < to && isPageUnchanged(end) === isShared);
      segments.push({
        at,
        bytes: isShared ? baseBytes.subarray(at - from, end - from) : copyRange(vm, at, end),
      });
      if (!isShared) ownBytes += end - at;
    }
  }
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

/** Returns the heap above the scratch buffer, without the insides of large free regions. */
function usedHeapRanges({ memoryWords, heapEnd, scratch }: LuaVm): readonly Range[] {
  const ranges: Range[] = [];
  let from = scratch.to;
  for (let region = scratch.from - REGION.wordBytes; region < heapEnd;) {
    const size = memoryWords[region >> 2]!;
    invariant(size > 0, 'the heap of the Lua VM is corrupt');
    const lastWordAt = region + size - REGION.wordBytes;
    if (size > 4 * PAGE_BYTES && memoryWords[lastWordAt >> 2] === (size | REGION.freeFlag)) {
      ranges.push([from, region + REGION.headerBytes]);
      from = lastWordAt;
    }
    region += size;
  }
  return [...ranges, [from, heapEnd]];
}

function capturedRanges({ lua, heapEnd, scratch }: LuaVm): readonly Range[] {
  return [
    [0, lua.emscripten_stack_get_end()],
    [lua.emscripten_stack_get_base(), scratch.from],
    [scratch.to, heapEnd],
  ];
}

function copyRange({ memory }: LuaVm, from: number, to: number): Buffer {
  return unpooledCopy(memory.subarray(from, to));
}
