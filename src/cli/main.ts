/** The command line: every failure ends as one line on stderr and exit code 1. */
import { type Command, CommanderError } from 'commander';
import { createProgram } from './program.js';

// Users can't act on warnings about deprecated features in libraries, such as gRPC's TLS to an address.
process.noDeprecation = true;

const program = createProgram();

// Set on each, since subcommands do not inherit it: bad options throw here instead of exiting with text of their own.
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

/** Adds the command's usage to the error: so it shows what is missing or too much. */
function rethrowWithUsage(error: CommanderError, command: Command): never {
  if (error.code === 'commander.missingArgument' || error.code === 'commander.excessArguments')
    error.message = `${error.message.replace(/\.$/, '')} (${formatUsage(command)})`;
  throw error;
}

function formatUsage(command: Command): string {
  const names: string[] = [];
  for (let current: Command | null = command; current !== null; current = current.parent)
    names.unshift(current.name());
  return `usage: ${names.join(' ')} ${command.usage()}`;
}

/** Exit code that shells report for a program that SIGPIPE ended. */
const EXIT_SIGPIPE = 141;

/** The reader has closed the pipe, as in `talus binlog dump DIR | head`: a command ends then, a process that serves runs on. */
function onOutputError(error: NodeJS.ErrnoException): void {
  if (['start', 'node', 'pm', 'init', 'join'].includes(process.argv[2] ?? '')) return;
  process.exit(error.code === 'EPIPE' ? EXIT_SIGPIPE : 1);
}

function handleError(error: unknown): void {
  if (error instanceof CommanderError && error.exitCode === 0) return;
  // Bare `talus`, or a group without its subcommand: help was shown, and that is not a success.
  if (error instanceof CommanderError && error.code === 'commander.help') {
    process.exitCode = 1;
    return;
  }
  const message = error instanceof Error ? error.message : String(error);
  process.stderr.write(`talus: ${message.replace(/^error: /, '').replaceAll('\n', ' ')}\n`);
  // A start that failed half-way may hold sockets and timers, which must not keep it alive.
  process.exit(1);
}
