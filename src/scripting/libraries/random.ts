/**
 * math.random with Redis' generator (the 48-bit one of POSIX), so that a seed gives the same numbers.
 *
 * Where the script sets none, the seed comes from the run's dice, which are the same on all replicas.
 */
import type { Host, Library } from '../lua-host.js';

const PART = 2 ** 24;
/** 0x5DEECE66D in two parts. */
const FACTOR_HIGH = 0x5de;
const FACTOR_LOW = 0xece66d;
const INCREMENT = 11;
const SEED_LOW = 0x330e;
const MOST = 2147483647;

export class MathRandom {
  private isSeeded = false;
  private high = 0;
  private low = 0;
  readonly functions: Library;

  constructor(host: Host) {
    this.functions = {
      random: (state) => {
        const { vm } = host;
        const { lua } = vm;
        if (!this.isSeeded) this.seed(host.surroundings?.context.random.u32() ?? 0);
        const share = (this.next() % MOST) / MOST;
        const count = lua.lua_gettop(state);
        if (count === 0) {
          lua.lua_pushnumber(state, share);
          return 1;
        }
        if (count > 2) vm.fail(state, 'wrong number of arguments');
        const first = count === 1 ? 1 : lua.luaL_checkinteger(state, 1);
        const last = lua.luaL_checkinteger(state, count);
        if (first > last) vm.refuseArgument(state, count, 'interval is empty');
        lua.lua_pushnumber(state, Math.floor(share * (last - first + 1)) + first);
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
    const whole = (seed >>> 0) * 65536 + SEED_LOW;
    this.high = Math.floor(whole / PART);
    this.low = whole % PART;
    this.isSeeded = true;
  }

  /** The next number of 31 bits. */
  private next(): number {
    const low = this.low * FACTOR_LOW + INCREMENT;
    const high = this.high * FACTOR_LOW + this.low * FACTOR_HIGH + Math.floor(low / PART);
    this.low = low % PART;
    this.high = high % PART;
    return Math.floor((this.high * PART + this.low) / 131072);
  }
}
