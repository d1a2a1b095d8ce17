/** What a script's call needs to know about a command, derived once from its spec. */
import type { CommandSpec } from '../commands/core/command-spec.js';
import { mayReplicate } from '../commands/core/command-table.js';

export interface CommandTraits {
  readonly isForbidden: boolean;
  readonly mayReplicate: boolean;
  readonly claimsAllKeys: boolean;
}

const traitsBySpec = new Map<CommandSpec, CommandTraits>();

export function traitsOf(spec: CommandSpec): CommandTraits {
  return traitsBySpec.getOrInsertComputed(spec, deriveTraits);
}

function deriveTraits(spec: CommandSpec): CommandTraits {
  return {
    isForbidden: spec.flags.includes('noscript'),
    mayReplicate: mayReplicate(spec),
    claimsAllKeys: spec.policy?.request === 'all_shards' || spec.routing !== undefined,
  };
}
