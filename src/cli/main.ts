/** Entry point of the `talus` CLI. Every failure is reported as one line on stderr, with exit code 1. */
import { type Command, CommanderError } from 'commander';
import { adviseOnRedisSetting } from '../runtime/redis-settings.js';
import { createProgram } from './program.js';

// Hide deprecation warnings from libraries. Users cannot act on them.
process.noDeprecation = true;

const SERVER_COMMANDS = ['start', 'node', 'pm', 'init', 'join'];

const program = await createProgram(process.argv[2]);

// Make invalid options throw instead of exiting with Commander's own message. Subcommands do not inherit
// this, so set it on every command.
for (const command of allCommands(program)) {
  command
    .exitOverride((error) => rethrowWithUsage(error, command))
    .configureOutput({ outputError: () => {} });
}

for (const stream of [process.stdout, process.stderr]) stream.on('error', onOutputError);

try {
  await program.parseAsync(process.argv);
} catch (error) {
  handleError(error);
}

function allCommands(command: Command): readonly Command[] {
  return [command, ...command.commands.flatMap((sub) => allCommands(sub))];
}

/**
 * Rethrows a parse error. If arguments are missing or unexpected, appends the command's usage to the message.
 * If a command that configures a process is given a flag of redis-server, explains what to use instead.
 */
function rethrowWithUsage(error: CommanderError, command: Command): never {
  if (error.code === 'commander.missingArgument' || error.code === 'commander.excessArguments')
    error.message = `${error.message.replace(/\.$/, '')} (${formatUsage(command)})`;
  const flag = /unknown option '--([\w-]+)/.exec(error.message)?.[1];
  const advice = flag === undefined ? undefined : adviseOnRedisSetting(flag);
  if (advice !== undefined && SERVER_COMMANDS.includes(command.name()))
    error.message = `unknown option '--${flag}', which is a Redis setting: ${advice}`;
  throw error;
}

function formatUsage(command: Command): string {
  const names: string[] = [];
  for (let current: Command | null = command; current !== null; current = current.parent)
    names.unshift(current.name());
  return `usage: ${names.join(' ')} ${command.usage()}`;
}

/** The exit code that shells report for a process terminated by SIGPIPE. */
const EXIT_SIGPIPE = 141;

/**
 * Handles a write error on stdout or stderr, such as the closed pipe in `talus binlog dump DIR | head`.
 * Server commands keep running, and all other commands exit.
 */
function onOutputError(error: NodeJS.ErrnoException): void {
  if (SERVER_COMMANDS.includes(process.argv[2] ?? '')) return;
  process.exit(error.code === 'EPIPE' ? EXIT_SIGPIPE : 1);
}

function handleError(error: unknown): void {
  if (error instanceof CommanderError && error.exitCode === 0) return;
  // A required subcommand was missing. Commander has already printed the help text, but the exit code must
  // indicate failure.
  if (error instanceof CommanderError && error.code === 'commander.help') {
    process.exitCode = 1;
    return;
  }
  const message = error instanceof Error ? error.message : String(error);
  process.stderr.write(`talus: ${message.replace(/^error: /, '').replaceAll('\n', ' ')}\n`);
  // Exit explicitly, because a failed startup may have left sockets and timers that would keep the process
  // alive.
  process.exit(1);
}
