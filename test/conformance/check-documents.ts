/**
 * Runs the JSON corpus (corpus-documents.ts, corpus-expressions.ts) and reports for each case whether the
 * reply matches Redis 8.
 */
import { formatDouble } from '../../src/resp/number.js';
import type { Reply } from '../../src/resp/reply.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute } from '../commands/harness.js';
import { documentScenarios } from './corpus-documents.js';
import { expressionScenarios } from './corpus-expressions.js';

export interface Verdict {
  readonly command: string;
  /** A description of the mismatch, or undefined if the reply is correct. */
  readonly fault: string | undefined;
}

export function documentVerdicts(): readonly Verdict[] {
  return [...documentScenarios, ...expressionScenarios].flatMap(({ lines }) => {
    const slot = new FakeSlot(1_700_000_000_000);
    return casesOf(lines).flatMap((testCase) => {
      const fault = findMismatch(slot, testCase);
      return testCase.reply === undefined ? [] : [{ command: testCase.call.split(' ')[0]!, fault }];
    });
  });
}

interface Case {
  readonly isResp3: boolean;
  readonly call: string;
  /**
   * The expected reply as JSON, or `!` followed by part of an error message. Undefined for a setup command.
   */
  readonly reply: string | undefined;
}

function casesOf(lines: string): readonly Case[] {
  return lines
    .trim()
    .split('\n')
    .map((line) => {
      const [call, reply] = line.trim().split(' => ') as [string, string | undefined];
      return { isResp3: call.startsWith('3 '), call: call.replace(/^3 /, ''), reply };
    });
}

function parseArgs(call: string): readonly Buffer[] {
  return call.split(' ').map((arg) => Buffer.from(arg === '_' ? '' : arg.replaceAll('·', ' ')));
}

/** Converts a reply to the value that a JavaScript client would see. */
function plain(reply: Reply, isResp3: boolean): unknown {
  switch (reply.kind) {
    case 'either':
      return plain(isResp3 ? reply.resp3 : reply.resp2, isResp3);
    case 'error':
      throw new Error(reply.text);
    case 'simple':
    case 'latin1':
      return reply.text;
    case 'bulk':
      return reply.bytes.toString();
    case 'array':
    case 'set':
      return reply.items.map((item) => plain(item, isResp3));
    case 'map':
      return Object.fromEntries(
        reply.entries.map(([name, value]) => [plain(name, isResp3), plain(value, isResp3)]),
      );
    case 'null':
      return null;
    case 'double':
      return isResp3 ? reply.value : (reply.text ?? formatDouble(reply.value));
    case 'integer':
    case 'boolean':
      return reply.value;
    default:
      throw new Error(`a reply of the kind ${reply.kind}`);
  }
}

/** Runs the case and describes the mismatch. Returns undefined if the reply is correct. */
function findMismatch(slot: FakeSlot, { call, reply, isResp3 }: Case): string | undefined {
  let got: string;
  try {
    got = JSON.stringify(plain(execute(slot, parseArgs(call)), isResp3));
  } catch (thrown) {
    got = `! ${(thrown as Error).message}`;
  }
  if (reply === undefined) return undefined;
  const isRight = reply.startsWith('!')
    ? got.startsWith('!') && got.includes(reply.slice(1).trim())
    : got === JSON.stringify(JSON.parse(reply.replaceAll('·', ' ')));
  return isRight ? undefined : `${call}\n  wanted ${reply}\n  got    ${got}`;
}
