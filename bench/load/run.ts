/** Runs a load plan in a separate generator process. */
import { spawn } from 'node:child_process';
import { text } from 'node:stream/consumers';
import { fileURLToPath } from 'node:url';
import type { LoadPlan, LoadResult } from './plan.js';

const MAIN = fileURLToPath(new URL('./main.js', import.meta.url));
/** Extra time for connecting and for the last replies. */
const GRACE_PERIOD_MS = 60_000;

/** Rejects with the generator's error message if a connection breaks. */
export async function runLoad(plan: LoadPlan): Promise<LoadResult> {
  const child = spawn(process.execPath, [MAIN], { stdio: ['pipe', 'pipe', 'pipe'] });
  const timeoutMs = (plan.warmSeconds + plan.seconds) * 1000 + GRACE_PERIOD_MS;
  const deadline = setTimeout(() => child.kill('SIGKILL'), timeoutMs);
  child.stdin.end(JSON.stringify(plan));
  const [output, errorOutput] = await Promise.all([text(child.stdout), text(child.stderr)]);
  clearTimeout(deadline);
  if (output === '')
    throw new Error(`load ${plan.mix}: ${errorOutput.trim() || `no result after ${timeoutMs} ms`}`);
  return JSON.parse(output) as LoadResult;
}
