/** Checks the syntax descriptions of COMMAND DOCS against each command's arity, key specs and parser. */
import assert from 'node:assert/strict';
import { test } from 'node:test';
import type { CommandSpec } from '../../src/commands/core/command-spec.js';
import { commandRegistry, commandTable, isLocal } from '../../src/commands/core/command-table.js';
import { positionsFromSpecs } from '../../src/commands/core/key-specs.js';
import { commandArguments } from '../../src/commands/syntax/arguments-reply.js';
import { syntaxDescriptions } from '../../src/commands/syntax/descriptions.js';
import { type Argument, parseSyntax } from '../../src/commands/syntax/parser.js';
import { FakeSlot } from './fake-slot.js';
import { run, splitArgs } from './harness.js';

const all = commandTable.flatMap((spec) => [spec, ...(spec.subcommands ?? [])]);
const described = all.filter(({ name }) => syntaxDescriptions().has(name));

/** One argument of a generated call. */
interface Word {
  readonly text: string;
  readonly keySpecIndex?: number | undefined;
}

/** Returns the shortest form of a sequence, followed by forms that each vary one of its arguments. */
function sequenceForms(args: readonly Argument[]): Word[][] {
  const forms = args.map(argumentForms);
  const varying = (at: number, form: Word[]): Word[] =>
    forms.flatMap((own, i) => (i === at ? form : own[0]!));
  return [varying(-1, []), ...forms.flatMap((own, at) => own.slice(1).map((form) => varying(at, form)))];
}

function argumentForms(argument: Argument): Word[][] {
  const token = argument.token === undefined ? [] : [{ text: argument.token }];
  const forms = valueForms(argument).map((form) => [...token, ...form]);
  return argument.isOptional ? [[], ...forms] : forms;
}

/** Every value is 1, which is valid as a count, a number, a stream ID and a name. */
function valueForms({ type, children, keySpecIndex }: Argument): Word[][] {
  if (type === 'pure-token') return [[]];
  if (type === 'oneof') return children!.flatMap(argumentForms);
  return type === 'block' ? sequenceForms(children!) : [[{ text: '1', keySpecIndex }]];
}

function callsOf(spec: CommandSpec): Word[][] {
  const name = spec.name.split('|').map((text) => ({ text }));
  return sequenceForms(commandArguments(spec)!).map((form) => [...name, ...form]);
}

const lineOf = (call: readonly Word[]): string => call.map(({ text }) => text).join(' ');

function repeats(args: readonly Argument[]): boolean {
  return args.some(({ isMultiple, children }) => isMultiple || repeats(children ?? []));
}

test('the notation describes tokens, types, alternatives and repetition', () => {
  assert.deepEqual(parseSyntax("@key [GET ~pattern]... [ID #id...] ('*' | %x y)", 1), [
    { name: 'key', type: 'key', keySpecIndex: 0 },
    {
      name: 'pattern',
      type: 'pattern',
      token: 'GET',
      isOptional: true,
      isMultiple: true,
      repeatsToken: true,
    },
    { name: 'id', type: 'integer', token: 'ID', isOptional: true, isMultiple: true, repeatsToken: false },
    {
      name: '*-or-x-y',
      type: 'oneof',
      children: [
        { name: '*', type: 'pure-token', token: '*' },
        {
          name: 'x-y',
          type: 'block',
          children: [
            { name: 'x', type: 'double' },
            { name: 'y', type: 'string' },
          ],
        },
      ],
    },
  ]);
  for (const malformed of ['[a', 'a]', '(a]', '()', '(a |)'])
    assert.throws(() => parseSyntax(malformed, 0), /command syntax/, malformed);
});

test('every description belongs to a command, and every command with arguments has one', () => {
  for (const name of syntaxDescriptions().keys()) assert.ok(commandRegistry.findByName(name), name);
  const undescribed = all.filter(({ name, arity, subcommands, group }) => {
    // QUIT ignores its arguments, and the variadic SENTINEL subcommands only return an error.
    const isExempt = name === 'quit' || (group === 'sentinel' && arity < 0);
    const takesArguments = subcommands === undefined && arity !== name.split('|').length;
    return takesArguments && !isExempt && !syntaxDescriptions().has(name);
  });
  assert.deepEqual(
    undescribed.map(({ name }) => name),
    [],
  );
});

test('descriptions agree with the arity of their commands', () => {
  const differing = described.filter((spec) => {
    const lengths = callsOf(spec).map(({ length }) => length);
    if (spec.arity > 0) return repeats(commandArguments(spec)!) || lengths.some((n) => n !== spec.arity);
    const isVariadic = repeats(commandArguments(spec)!) || new Set(lengths).size > 1;
    return !isVariadic || Math.min(...lengths) !== -spec.arity;
  });
  // As in Redis, the arity of HOTKEYS START does not count its required METRICS option.
  assert.deepEqual(
    differing.map(({ name }) => name),
    ['hotkeys|start'],
  );
});

test('descriptions agree with the key specs of their commands', () => {
  const differing: string[] = [];
  for (const spec of described) {
    for (const call of callsOf(spec)) {
      const argv = splitArgs(lineOf(call));
      const marked = call.flatMap(({ keySpecIndex }, at) => (keySpecIndex === undefined ? [] : [at]));
      const found = (spec.keys?.positions(argv) ?? []).filter(({ flags }) => !flags.includes('not_key'));
      const isInOwnSpec = (at: number): boolean => {
        const keySpec = spec.keys!.specs[call[at]!.keySpecIndex!]!;
        return (
          keySpec.begin.type === 'unknown' || positionsFromSpecs([keySpec], argv).some((key) => key.at === at)
        );
      };
      // A generated script call without keys still has a key count of 1.
      if (spec.scripts?.kind === 'call' && marked.length === 0) continue;
      if (
        found
          .map(({ at }) => at)
          .sort()
          .join() !== marked.join() ||
        !marked.every(isInOwnSpec)
      )
        differing.push(lineOf(call));
    }
  }
  assert.deepEqual(differing, []);
});

test('commands recognize every option in their descriptions', () => {
  const rejected = described
    .filter((spec) => !isLocal(spec) && spec.group !== 'scripting')
    .flatMap((spec) => callsOf(spec).map(lineOf))
    .map((line) => `${line} => ${run(new FakeSlot(1000), line)}`)
    .filter((result) =>
      /=> -ERR (syntax error$|wrong number|unknown|unrecognized|unsupported)/i.test(result),
    );
  assert.deepEqual(rejected, []);
});
