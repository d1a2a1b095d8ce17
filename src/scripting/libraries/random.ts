/**
 * Implements `math.random` with the generator that Redis uses (POSIX rand48), so that the same seed yields
 * the same numbers as in Redis.
 *
 * If the script does not set a seed, it is drawn from the run's random source, which is the same on all
 * replicas.
 */
import type { LuaHost, LuaLibrary } from '../lua-host.js';

const HALF_RANGE = 2 ** 24;
/** The multiplier 0x5DEECE66D, split into 24-bit halves. */
const MULTIPLIER_HIGH = 0x5de;
const MULTIPLIER_LOW = 0xece66d;
const INCREMENT = 11;
const SEED_LOW = 0x330e;
const RAND_MAX = 2147483647;

export class MathRandom {
  private isSeeded = false;
  private high = 0;
  private low = 0;
  readonly functions: LuaLibrary;

  constructor(host: LuaHost) {
    this.functions = {
      random: (state) => {
        const { vm } = host;
        const { lua } = vm;
        if (!this.isSeeded) this.seed(host.executor?.context.random.u32() ?? 0);
        const fraction = (this.next() % RAND_MAX) / RAND_MAX;
        const count = lua.lua_gettop(state);
        if (count === 0) {
          lua.lua_pushnumber(state, fraction);
          return 1;
        }
        if (count > 2) vm.fail(state, 'wrong number of arguments');
        const first = count === 1 ? 1 : lua.luaL_checkinteger(state, 1);
        const last = lua.luaL_checkinteger(state, count);
        if (first > last) vm.argumentError(state, count, 'interval is empty');
        lua.lua_pushnumber(state, Math.floor(fraction * (last - first + 1)) + first);
        return 1;
      },
      randomseed: (state) => {
        this.seed(host.vm.lua.luaL_checkinteger(state, 1));
        return 0;
      },
    };
  }

  /** Resets the generator for the next run. */
  reset(): void {
    this.isSeeded = false;
  }

  private seed(seed: number): void {
    const initialState = (seed >>> 0) * 65536 + SEED_LOW;
    this.high = Math.floor(initialState / HALF_RANGE);
    this.low = initialState % HALF_RANGE;
    this.isSeeded = true;
  }

  /** Returns the next 31-bit random number. */
  private next(): number {
    const low = this.low * MULTIPLIER_LOW + INCREMENT;
    const high = this.high * MULTIPLIER_LOW + this.low * MULTIPLIER_HIGH + Math.floor(low / HALF_RANGE);
    this.low = low % HALF_RANGE;
    this.high = high % HALF_RANGE;
    return Math.floor((this.high * HALF_RANGE + this.low) / 131072);
  }
}
