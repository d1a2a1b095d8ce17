/** Runs the corpus of JSON documents (corpus-documents.ts, corpus-expressions.ts), and says of each case whether the answer is Redis 8's. */
import { formatDouble } from '../../src/resp/number.js';
import type { Reply } from '../../src/resp/reply.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute } from '../commands/harness.js';
import { documentScenarios } from './corpus-documents.js';
import { expressionScenarios } from './corpus-expressions.js';

export interface Verdict {
  readonly command: string;
  /** undefined: the answer is right. */
  readonly fault: string | undefined;
}

export function documentVerdicts(): readonly Verdict[] {
  return [...documentScenarios, ...expressionScenarios].flatMap(({ lines }) => {
    const slot = new FakeSlot(1_700_000_000_000);
    return casesOf(lines).flatMap((one) => {
      const fault = faultOf(slot, one);
      return one.reply === undefined ? [] : [{ command: one.call.split(' ')[0]!, fault }];
    });
  });
}

interface Case {
  readonly isNewest: boolean;
  readonly call: string;
  /** As JSON, or `!` and words of an error; undefined: it only prepares others. */
  readonly reply: string | undefined;
}

function casesOf(lines: string): readonly Case[] {
  return lines
    .trim()
    .split('\n')
    .map((line) => {
      const [call, reply] = line.trim().split(' => ') as [string, string | undefined];
      return { isNewest: call.startsWith('3 '), call: call.replace(/^3 /, ''), reply };
    });
}

function wordsOf(call: string): readonly Buffer[] {
  return call.split(' ').map((word) => Buffer.from(word === '_' ? '' : word.replaceAll('·', ' ')));
}

/** As a client in JavaScript would get it. */
function plain(reply: Reply, isNewest: boolean): unknown {
  switch (reply.kind) {
    case 'either':
      return plain(isNewest ? reply.resp3 : reply.resp2, isNewest);
    case 'error':
      throw new Error(reply.text);
    case 'simple':
    case 'latin1':
      return reply.text;
    case 'bulk':
      return reply.bytes.toString();
    case 'array':
    case 'set':
      return reply.items.map((item) => plain(item, isNewest));
    case 'map':
      return Object.fromEntries(
        reply.entries.map(([name, value]) => [plain(name, isNewest), plain(value, isNewest)]),
      );
    case 'null':
      return null;
    case 'double':
      return isNewest ? reply.value : (reply.text ?? formatDouble(reply.value));
    case 'integer':
    case 'boolean':
      return reply.value;
    default:
      throw new Error(`a reply of the kind ${reply.kind}`);
  }
}

/** What is wrong; undefined: nothing. */
function faultOf(slot: FakeSlot, { call, reply, isNewest }: Case): string | undefined {
  let got: string;
  try {
    got = JSON.stringify(plain(execute(slot, wordsOf(call)), isNewest));
  } catch (thrown) {
    got = `! ${(thrown as Error).message}`;
  }
  if (reply === undefined) return undefined;
  const isRight = reply.startsWith('!')
    ? got.startsWith('!') && got.includes(reply.slice(1).trim())
    : got === JSON.stringify(JSON.parse(reply.replaceAll('·', ' ')));
  return isRight ? undefined : `${call}\n  wanted ${reply}\n  got    ${got}`;
}
