/** Polls for conditions. The timeouts only end a broken run. */
import { waitUntil } from './processes.js';

/** A function is called when the wait fails, so it can describe the last state. */
type Description = string | (() => string);
type Truthy<T> = Exclude<T, false | undefined | null>;

/** Polls until `condition` returns a truthy value, and returns that value. An exception ends the wait. */
export async function eventually<T>(
  what: Description,
  condition: () => T | Promise<T>,
  timeoutMs = 90_000,
  pollMs = 20,
): Promise<Truthy<T>> {
  let value: T | undefined;
  const holds = async (): Promise<boolean> => {
    value = await condition();
    return Boolean(value);
  };
  if (await waitUntil(holds, timeoutMs, pollMs)) return value as Truthy<T>;
  throw new Error(`timed out after ${timeoutMs} ms waiting for: ${typeof what === 'string' ? what : what()}`);
}

/** Like `eventually`, but retries after an exception, and reports the last one if the wait fails. */
export async function within(
  what: string,
  condition: () => boolean | Promise<boolean>,
  timeoutMs = 90_000,
  pollMs = 50,
): Promise<void> {
  let failure = '';
  const holds = async (): Promise<boolean> => {
    failure = '';
    try {
      return await condition();
    } catch (error) {
      failure = `: ${error}`;
      return false;
    }
  };
  await eventually(() => what + failure, holds, timeoutMs, pollMs);
}

/** Polls an in-process condition at short intervals. The condition's source code serves as its description. */
export async function until(condition: () => boolean): Promise<void> {
  await eventually(`${condition}`, condition, 90_000, 1);
}
