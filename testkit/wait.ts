/** Polls for conditions. The timeouts only end a broken run. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { waitUntil } from './processes.js';

/** A function is called when the wait fails, so it can describe the last state. */
type Description = string | (() => string);
type Truthy<T> = Exclude<T, false | undefined | null>;

/** Polls until `condition` returns a truthy value, and returns that value. An exception ends the wait. */
export async function eventually<T>(
  what: Description,
  condition: () => T | Promise<T>,
  timeoutMs = 90_000,
  pollMs?: number,
): Promise<Truthy<T>> {
  let value: T | undefined;
  const holds = async (): Promise<boolean> => {
    value = await condition();
    return Boolean(value);
  };
  if (await waitUntil(holds, timeoutMs, pollMs)) return value as Truthy<T>;
  throw new Error(`timed out after ${timeoutMs} ms waiting for: ${typeof what === 'string' ? what : what()}`);
}

/** Repeats `attempt` until it succeeds, and returns its result. After the timeout, throws its last error. */
export async function retry<T>(attempt: () => T | Promise<T>, timeoutMs = 90_000, pollMs = 50): Promise<T> {
  for (const deadlineMs = performance.now() + timeoutMs; ; await sleep(pollMs)) {
    try {
      return await attempt();
    } catch (error) {
      if (performance.now() > deadlineMs) throw error;
    }
  }
}

/** Like `eventually`, but retries after an exception, and reports the last one if the wait fails. */
export function within(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs?: number,
  pollMs?: number,
): Promise<void> {
  const check = async (): Promise<void> => assert.ok(await condition(), 'the condition is false');
  return retry(check, timeoutMs, pollMs).catch((error) =>
    assert.fail(`timed out waiting for: ${what}: ${error}`),
  );
}

/**
 * Polls an in-process condition at short intervals. The condition's source code serves as its description.
 */
export async function until(condition: () => boolean): Promise<void> {
  await eventually(`${condition}`, condition, 90_000, 1);
}
