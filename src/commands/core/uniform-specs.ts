/**
 * Gives all specs of one kind the same properties in the same order. V8 then needs a few hidden classes for them instead
 * of a hundred, so reading a property stays fast in code that sees many different commands.
 */
import type { CommandSpec } from './command-spec.js';

/** The presence of these tells the kinds apart. */
const HANDLERS = ['read', 'write', 'local'];

const kindOf = (spec: CommandSpec): string => HANDLERS.filter((name) => name in spec).join();

/** Returns copies, in which an optional property that a spec omits is undefined. */
export function withUniformShapes(specs: readonly CommandSpec[]): CommandSpec[] {
  const blanks = new Map<string, Record<string, undefined>>();
  for (const spec of specs.flatMap((spec) => [spec, ...(spec.subcommands ?? [])])) {
    const blank = blanks.getOrInsert(kindOf(spec), { subcommands: undefined });
    for (const name of Object.keys(spec)) blank[name] = undefined;
  }
  const fill = (spec: CommandSpec): CommandSpec => ({
    ...blanks.get(kindOf(spec)),
    ...spec,
    ...(spec.subcommands && { subcommands: spec.subcommands.map(fill) }),
  });
  return specs.map(fill);
}
