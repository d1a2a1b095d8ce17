/**
 * The `arguments` field of COMMAND DOCS, from which redis-cli builds its hints. Descriptions are parsed for
 * each call, so that they cost no time at startup and no parsed form stays in memory.
 */
import { array, bulk, integer, map, type Reply, simple } from '../../resp/reply.js';
import type { CommandSpec } from '../core/command-spec.js';
import { syntaxDescriptions } from './descriptions.js';
import { type Argument, parseSyntax } from './parser.js';

/** Returns a command's arguments, or undefined if the command has no syntax description. */
export function commandArguments({ name, keys }: CommandSpec): readonly Argument[] | undefined {
  const syntax = syntaxDescriptions().get(name);
  return syntax === undefined ? undefined : parseSyntax(syntax, keys?.specs.length ?? 0);
}

export function argumentsReply(args: readonly Argument[]): Reply {
  return array(args.map(argumentReply));
}

function argumentReply(argument: Argument): Reply {
  const { name, type, token, keySpecIndex, children } = argument;
  const flags = [
    ...(argument.isOptional ? ['optional'] : []),
    ...(argument.isMultiple ? ['multiple'] : []),
    ...(argument.repeatsToken ? ['multiple_token'] : []),
  ];
  const fields: [Reply, Reply][] = [
    [bulk('name'), bulk(name)],
    [bulk('type'), bulk(type)],
  ];
  if (type !== 'pure-token' && children === undefined) fields.push([bulk('display_text'), bulk(name)]);
  if (keySpecIndex !== undefined) fields.push([bulk('key_spec_index'), integer(keySpecIndex)]);
  if (token !== undefined) fields.push([bulk('token'), bulk(token)]);
  if (flags.length > 0) fields.push([bulk('flags'), { kind: 'set', items: flags.map(simple) }]);
  if (children !== undefined) fields.push([bulk('arguments'), argumentsReply(children)]);
  return map(fields);
}
