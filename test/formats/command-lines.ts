/** Lists the subcommands and flags of a program. Every setting is also a flag. */
import type { Command } from 'commander';

export function listCommandLines(command: Command, parents: readonly string[] = ['']): string[] {
  const paths = parents.flatMap((parent) =>
    [command.name(), ...command.aliases()].map((name) => `${parent} ${name}`.trim()),
  );
  return [
    ...paths.flatMap((path) => [path, ...command.options.map(({ long }) => `${path} ${long}`)]),
    ...command.commands.flatMap((subcommand) => listCommandLines(subcommand, paths)),
  ];
}
