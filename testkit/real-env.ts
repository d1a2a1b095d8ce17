import { type Env, silentLog } from '../src/runtime/env.js';
import { systemEnv } from '../src/runtime/system-env.js';

/** The real clock and random source, without logging. */
export const realEnv: Env = systemEnv(silentLog);
