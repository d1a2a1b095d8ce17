/**
 * The commands for a node's slots, with the VM that runs scripts.
 *
 * One VM serves all slots of a process: a run has the event loop to itself, and finds the VM as new.
 */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { usesRedis74Behavior } from '../commands/core/feature-levels.js';
import { createStateMachine } from '../commands/core/state-machine.js';
import { redisVersion } from '../commands/server/connection.js';
import { LuaEngine } from './lua-engine.js';
import { ScriptRunner } from './runner.js';

/** The only file of the package that is used (docs/decisions.md). */
const LUA_WASM_PATH = 'wasmoon-lua5.1/dist/liblua5.1.wasm';

const readLuaWasm = (): Uint8Array => readFileSync(createRequire(import.meta.url).resolve(LUA_WASM_PATH));

const runner = new ScriptRunner(readLuaWasm, { version: redisVersion, hasClock: true });
/** Runs the log entries below `REDIS_74_LEVEL`. Older replicas apply them too, so its memory must match theirs byte for byte. */
const legacyRunner = new ScriptRunner(readLuaWasm, { version: '7.2.6', hasClock: false });

const engine = new LuaEngine(runner);
const legacyEngine = new LuaEngine(legacyRunner);

export const stateMachine = createStateMachine((ctx) => (usesRedis74Behavior(ctx) ? engine : legacyEngine));

/** Memory that the VMs take. Each is created when it first runs a script. */
export const scriptMemoryBytes = (): number => runner.memoryBytes + legacyRunner.memoryBytes;
