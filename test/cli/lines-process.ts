/**
 * Runs CLI command lines in sequence in one process, which is ten times faster than one process per line. The
 * lines are passed as JSON in the first argument. The output or error of each is sent to the parent process.
 */
import { createProgram } from '../../src/cli/program.js';

export interface LineOutcome {
  readonly stdout: string;
  /** The error with its stack trace, or undefined if the command succeeded. */
  readonly error: string | undefined;
}

let printed = '';
process.stdout.write = (chunk: string | Uint8Array): boolean => {
  printed += String(chunk);
  return true;
};

for (const args of JSON.parse(process.argv[2]!) as readonly (readonly string[])[]) {
  printed = '';
  let error: string | undefined;
  try {
    await (await createProgram(args[0])).parseAsync(args, { from: 'user' });
  } catch (cause) {
    error = String((cause as Error).stack ?? cause);
  }
  process.send!({ stdout: printed, error } satisfies LineOutcome);
}
process.disconnect!();
