/** Rejects the command lines in which the parser would accept an option or argument that then has no effect. */
import type { Command, Option } from 'commander';

export function addOptionChecks(program: Command): void {
  program.hook('preAction', (_program, command) => {
    rejectParentOptions(command);
    rejectEmptyValues(command);
  });
}

/** In `talus node --pm other:9300 remove db`, `--pm` is a setting of `talus node`, which `remove` never sees. */
function rejectParentOptions(command: Command): void {
  for (let { parent } = command; parent !== null; parent = parent.parent) {
    const [option] = givenOptions(parent);
    if (option !== undefined)
      throw new Error(
        `${option.long} has no effect before the subcommand: put the options after "${command.name()}"`,
      );
  }
}

/** An empty value usually comes from an unset shell variable, and would select a default such as "all nodes". */
function rejectEmptyValues(command: Command): void {
  // Settings are validated by their schema, and some of them may be empty.
  if (command.options.some(({ long }) => long === '--config')) return;
  const argument = command.registeredArguments[command.args.indexOf('')];
  if (argument !== undefined) throw new Error(`${argument.name()}: must not be empty`);
  for (const option of givenOptions(command))
    if (
      !CLEARABLE_OPTIONS.includes(option.name()) &&
      String(command.getOptionValue(option.attributeName())) === ''
    )
      throw new Error(`${option.long}: must not be empty`);
}

/** The options of `talus init` and `talus join` for which an empty value means "none". */
const CLEARABLE_OPTIONS = ['zone', 'client-tls'];

function givenOptions(command: Command): readonly Option[] {
  return command.options.filter((option) => command.getOptionValueSource(option.attributeName()) === 'cli');
}
