/** Runs `talus` commands in the test's own process, which is ten times faster than starting one for each. */
import { AsyncLocalStorage } from 'node:async_hooks';
import type { Command } from 'commander';
import { createProgram } from '../src/cli/program.js';

export interface CliOutcome {
  code: number;
  stdout: string;
  stderr: string;
}

/** Separates a command's output from that of the test runner. */
const current = new AsyncLocalStorage<CliOutcome>();

for (const name of ['stdout', 'stderr'] as const) {
  const stream = process[name];
  stream.write = new Proxy(stream.write, {
    apply(write, self, args) {
      const outcome = current.getStore();
      if (outcome === undefined) return Reflect.apply(write, self, args);
      outcome[name] += String(args[0]);
      return true;
    },
  });
}

/** Returns all commands below `parent` by their full names, such as `table create`. */
export function commandsByName(parent: Command, prefix = ''): readonly (readonly [string, Command])[] {
  return parent.commands.flatMap((command) => {
    const name = `${prefix}${command.name()}`;
    return [[name, command] as const, ...commandsByName(command, `${name} `)];
  });
}

/** Not for commands that run a server or exit the process. */
export async function runCli(...args: readonly string[]): Promise<CliOutcome> {
  const program = await createProgram(args[0]);
  for (const [, command] of commandsByName(program)) command.exitOverride();
  const outcome = { code: 0, stdout: '', stderr: '' };
  try {
    await current.run(outcome, () => program.parseAsync(args, { from: 'user' }));
  } catch (error) {
    outcome.code = 1;
    outcome.stderr += `talus: ${(error as Error).message}\n`;
  }
  return outcome;
}
