/**
 * Keeps a function library's variables from one call to the next, as an image of the VM's memory after the call.
 *
 * Globals are read-only, so the variables are what the registered functions reach through their upvalues. Most libraries
 * never change them. Their calls start from the library's own image, and leave no garbage behind for the next.
 */
import type { FunctionLibrary, Script } from '../commands/scripts/script-engine.js';
import type { Sandbox } from './sandbox.js';
import { STEPS_MAX } from './vm/limits.js';
import { type LuaVm, REGISTRY, TYPE } from './vm/lua-vm.js';
import type { MemoryImage } from './vm/memory-image.js';

/** A call that leaves a larger heap resets the variables, because every VM that runs a later call would have to grow as much. */
const HEAP_BYTES_MAX = 16 << 20;
/** A call that allocates more has its garbage collected. Lua would let later calls copy it until they had allocated as much. */
const UNCOLLECTED_BYTES_MAX = 128 << 10;
/** Variables beyond these limits count as changed. */
const FINGERPRINT_LIMITS = { values: 4096, depth: 32, stringBytes: 4096 };

/** The values that the variables have, in a fixed order, or undefined if there are too many. */
export type Fingerprint = readonly (number | string)[] | undefined;

interface SavedState {
  readonly code: Buffer;
  readonly loadId: number | undefined;
  readonly image: MemoryImage;
  readonly bytes: number;
}

export class LibraryState {
  constructor(
    private readonly library: FunctionLibrary & { readonly image: MemoryImage },
    private readonly initial: Fingerprint,
    private readonly code: Buffer,
    private readonly place: NonNullable<Script['state']>,
  ) {}

  get image(): MemoryImage {
    const { code, place } = this;
    const saved = place.cell.get() as SavedState | undefined;
    const isCurrent =
      saved !== undefined &&
      saved.loadId === place.loadId &&
      (saved.code === code || saved.code.equals(code));
    return isCurrent ? saved.image : this.library.image;
  }

  /** Must be called when a call has returned or raised an error. */
  save(sandbox: Sandbox): void {
    const { vm } = sandbox.host;
    const { code, initial, place } = this;
    const isTooLarge = vm.heapEnd - vm.lua.emscripten_stack_get_base() > HEAP_BYTES_MAX;
    if (isTooLarge) return place.cell.set(undefined);
    const current = initial && fingerprintOf(vm, this.library);
    if (
      current !== undefined &&
      current.length === initial!.length &&
      current.every((value, at) => Object.is(value, initial![at]))
    )
      return place.cell.set(undefined);
    vm.lua.lua_settop(vm.main, 0);
    vm.setBudget(STEPS_MAX);
    const image = sandbox.captureAfterRun(this.image.bytes + UNCOLLECTED_BYTES_MAX);
    const saved: SavedState = { code, loadId: place.loadId, image, bytes: image.bytes };
    place.cell.set(saved);
  }
}

export function fingerprintOf(vm: LuaVm, { functions }: FunctionLibrary): Fingerprint {
  const { lua, main } = vm;
  const values: (number | string)[] = [];
  const seen = new Set<number>();
  /** Adds the value on top of the stack, and pops it. Returns false at a limit. */
  const add = (depth: number): boolean => {
    if (depth > FINGERPRINT_LIMITS.depth || values.length > FINGERPRINT_LIMITS.values) return false;
    const type = lua.lua_type(main, -1);
    if (type > TYPE.function) return false;
    if (type === TYPE.string && lua.lua_objlen(main, -1) > FINGERPRINT_LIMITS.stringBytes) return false;
    if (type === TYPE.string) values.push(vm.text(main, -1)!);
    else if (type === TYPE.number) values.push(type, lua.lua_tonumber(main, -1));
    else if (type < TYPE.number) values.push(type, lua.lua_toboolean(main, -1));
    else {
      const address = lua.lua_topointer(main, -1);
      values.push(type, address);
      if (seen.size < seen.add(address).size && !addContents(type, depth + 1)) return false;
    }
    lua.lua_settop(main, -2);
    return true;
  };
  const addContents = (type: number, depth: number): boolean => {
    if (type === TYPE.function) {
      for (let at = 1; lua.lua_getupvalue(main, -1, at) !== 0; at++) if (!add(depth)) return false;
      return true;
    }
    if (vm.isReadOnly(main, -1)) return true;
    if (lua.lua_getmetatable(main, -1) !== 0 && !add(depth)) return false;
    for (lua.lua_pushnil(main); lua.lua_next(main, -2) !== 0;) {
      lua.lua_pushvalue(main, -2);
      if (!add(depth) || !add(depth)) return false;
    }
    values.push(TYPE.none);
    return true;
  };
  vm.setBudget(STEPS_MAX);
  lua.lua_settop(main, 0);
  // Each level holds a table, a key and a value.
  lua.lua_checkstack(main, 4 * FINGERPRINT_LIMITS.depth);
  for (const { ref } of functions) {
    lua.lua_rawgeti(main, REGISTRY, ref);
    if (!add(0)) return undefined;
  }
  return values;
}
