/**
 * Creates the replicated state machine that a node's slots (shards) use, with Lua, search and bulk loading attached.
 *
 * All slots in a process share one VM for each supported Redis version. This is safe because it runs scripts
 * synchronously and is reset before each run. A script that must be suspended gets a VM of its own.
 */

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { withBulkLoad } from '../bulk-load/state-machine.js';
import { usesRedis74Behavior } from '../commands/core/feature-levels.js';
import { createStateMachine } from '../commands/core/state-machine.js';
import { redisVersion } from '../commands/server/connection.js';
import type { MemoryTree } from '../runtime/memory/tree.js';
import { withSearch } from '../search/state-machine.js';
import { LuaEngine } from './lua-engine.js';
import { ScriptRunner } from './runner.js';

/** The only file that Talus uses from this package (docs/internals/decisions.md). */
const LUA_WASM_PATH = 'wasmoon-lua5.1/dist/liblua5.1.wasm';

const readLuaWasm = (): Uint8Array => readFileSync(createRequire(import.meta.url).resolve(LUA_WASM_PATH));

const runner = new ScriptRunner(readLuaWasm, { version: redisVersion, hasClock: true });
/**
 * Runs log entries whose feature level (the cluster version that they were proposed with) is below
 * `REDIS_74_LEVEL`. Older releases have applied the same entries, so this VM's memory must match theirs
 * byte for byte.
 */
const legacyRunner = new ScriptRunner(readLuaWasm, { version: '7.2.6', hasClock: false });

const engine = new LuaEngine(runner);
const legacyEngine = new LuaEngine(legacyRunner);

export const stateMachine = withBulkLoad(
  withSearch(createStateMachine((ctx) => (usesRedis74Behavior(ctx) ? engine : legacyEngine))),
);

/** Must be called before the first script runs. */
export function chargeScriptsTo(memory: MemoryTree): void {
  runner.memory = memory;
  legacyRunner.memory = memory;
}

/** Returns the memory used by the VMs. Each VM is created when it first runs a script. */
export const scriptMemoryBytes = (): number => runner.memoryBytes + legacyRunner.memoryBytes;
