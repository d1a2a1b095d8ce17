/** Runs commands, given as lines of text, on a fake slot, and formats their replies as lines of text. */
import assert from 'node:assert/strict';
import { isLocal, isRead, resolveCommand, validateRequest } from '../../src/commands/core/command-table.js';
import type { Outcome } from '../../src/commands/core/state-machine.js';
import { runLocal } from '../../src/commands/server/local.js';
import type { Session } from '../../src/commands/server/session.js';
import type { Reply } from '../../src/resp/reply.js';
import { stateMachine } from '../../src/scripting/state-machine.js';
import { PageFault } from '../../src/slot/model/txn.js';
import { InvariantError } from '../../src/util/assert.js';
import { FakeSlot } from './fake-slot.js';

export type Argv = readonly Buffer[];

/** Splits a line into arguments at spaces. `""` is the empty argument. */
export function splitArgs(line: string): Argv {
  return line.split(' ').map((arg) => Buffer.from(arg === '""' ? '' : arg, 'latin1'));
}

export function show(reply: Reply): string {
  switch (reply.kind) {
    case 'simple':
      return `+${reply.text}`;
    case 'error':
      return `-${reply.text}`;
    case 'integer':
      return `:${reply.value}`;
    case 'bulk':
    case 'raw':
    case 'verbatim':
      return JSON.stringify(reply.bytes.toString('latin1'));
    case 'latin1':
      return JSON.stringify(reply.text);
    case 'null':
      return 'nil';
    case 'map':
      return `{${reply.entries.map(([key, value]) => `${show(key)}: ${show(value)}`).join(', ')}}`;
    case 'pairs':
    case 'keyed':
      return `[${reply.entries.map(([first, second]) => `(${show(first)}, ${show(second)})`).join(', ')}]`;
    case 'array':
    case 'push':
    case 'set':
      return `[${reply.items.map(show).join(', ')}]`;
    case 'either':
      return show(reply.resp2);
    case 'double':
    case 'boolean':
      return String(reply.value);
  }
}

/**
 * Runs a command as a node does: looks it up, validates it and executes it on the slot. Retries once after a
 * page fault.
 */
export function execute(slot: FakeSlot, argv: Argv, faultAt?: number): Reply {
  const resolved = resolveCommand(argv);
  if (resolved.kind === 'rejected') return resolved.reply;
  const rejected = validateRequest(resolved);
  if (rejected !== undefined) return rejected;
  if (isLocal(resolved.spec)) throw new InvariantError(`${resolved.spec.name} runs on a node`);
  return isRead(resolved.spec) ? runRead(slot, argv, faultAt) : runWrite(slot, argv, faultAt).reply;
}

export function run(slot: FakeSlot, line: string): string {
  return show(execute(slot, splitArgs(line)));
}

export async function runOnNode(session: Session, line: string): Promise<string> {
  const argv = splitArgs(line);
  const resolved = resolveCommand(argv);
  if (resolved.kind === 'rejected') return show(resolved.reply);
  if (!isLocal(resolved.spec)) throw new InvariantError(`${resolved.spec.name} runs on a slot`);
  return show(validateRequest(resolved) ?? (await runLocal(resolved.spec, session, argv)));
}

function runRead(slot: FakeSlot, argv: Argv, faultAt?: number): Reply {
  return retryOnFault(
    () => stateMachine.read(slot.begin(faultAt), argv, slot.context()),
    () => stateMachine.read(slot.begin(), argv, slot.context()),
  );
}

function runWrite(slot: FakeSlot, argv: Argv, faultAt?: number): Outcome {
  const attempt = (fault?: number): Outcome => {
    const txn = slot.begin(fault);
    const outcome = stateMachine.apply(txn, argv, slot.context());
    if (!outcome.failed) slot.commit(txn);
    return outcome;
  };
  return retryOnFault(
    () => attempt(faultAt),
    () => attempt(),
  );
}

function retryOnFault<Result>(first: () => Result, retry: () => Result): Result {
  try {
    return first();
  } catch (thrown) {
    if (thrown instanceof PageFault) return retry();
    throw thrown;
  }
}

/**
 * Runs a script on one slot. Each line is either `command => reply`, or `+n` to advance the clock by n
 * milliseconds.
 */
export function scenario(text: string, nowMs = 1_700_000_000_000): void {
  const slot = new FakeSlot(nowMs);
  for (const line of text.trim().split('\n')) {
    const [command = '', reply] = line.trim().split(' => ');
    if (command.startsWith('+')) slot.nowMs += Number(command);
    else assert.equal(run(slot, command), reply, command);
  }
}
