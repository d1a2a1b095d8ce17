/** The list of all JSON commands (JSON.*), which are compatible with RedisJSON. */
import type { CommandSpec } from '../core/command-spec.js';
import { jsonArrayCommands } from './array-commands.js';
import { jsonDocumentCommands } from './document-commands.js';
import { jsonReadCommands } from './read-commands.js';
import { jsonScalarCommands } from './scalar-commands.js';

export const jsonCommands: readonly CommandSpec[] = [
  ...jsonDocumentCommands,
  ...jsonReadCommands,
  ...jsonArrayCommands,
  ...jsonScalarCommands,
];
