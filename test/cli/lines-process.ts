/**
 * Runs command lines one after the other in this one process, which takes a tenth of the time of a process for each: they come as JSON in the
 * first argument, and what each printed or failed with goes to the parent.
 */
import { createProgram } from '../../src/cli/program.js';

export interface LineOutcome {
  readonly stdout: string;
  /** Stack and all; undefined: it succeeded. */
  readonly error: string | undefined;
}

let printed = '';
process.stdout.write = (chunk: string | Uint8Array): boolean => {
  printed += String(chunk);
  return true;
};

for (const words of JSON.parse(process.argv[2]!) as readonly (readonly string[])[]) {
  printed = '';
  let error: string | undefined;
  try {
    await createProgram().parseAsync(words, { from: 'user' });
  } catch (cause) {
    error = String((cause as Error).stack ?? cause);
  }
  process.send!({ stdout: printed, error } satisfies LineOutcome);
}
process.disconnect();
