/**
 * Steps as they are written in the log and between nodes: as commands whose names begin with a zero byte, which no client can send. The
 * earlier release 859279b writes them alike, except for `see`, `seen`, `names`, `quiet`, `transact` and `digest`. No other file knows these names.
 *
 *   lock   unit terms key ...     terms: 1 or 0, whether it waits | `:` and how many keys, the last ones, are shared; nothing where none is
 *   rows   unit row ...           readRows, or without rows confirm. unit: empty for none
 *   see    key ...                readKeys
 *   seen   rows [mark keys] ...   compareKeys. rows, keys: a counted list
 *   names  unit from count hold   listKeys. from: digits, or `=` and a name
 *   quiet  unit mark              compareSlot
 *   commit unit effects [groupId effects] ...
 *   finish unit effects
 *   forget unit
 *   fate   unit                   isOpen
 *   home   key ...                copyPages
 *   range  interval               initialRange; from feature level 7 on
 *   split  interval newSlot
 *   expect [groupId]              expectMerge
 *   leave  target
 *   merge  interval groupId lives
 *   transact txn                  JSON
 *   digest row page bytes         from feature level 7 on
 *
 * The right column names the step (internal-commands.ts) where its written name differs. Intervals, slots and numbers are written as in range-records.ts.
 */

import type { MetadataTxn } from '../../cluster/metadata-slot.js';
import { ByteReader, ByteWriter, FormatError } from '../../util/bytes.js';
import {
  keysOfStep,
  type LockStep,
  type SeenKeys,
  type SlotEffects,
  type Step,
} from './internal-commands.js';
import { decodeArgv, encodeArgv } from './list-codec.js';
import * as own from './range-records.js';
import type { Argv } from './state-machine.js';
import type { ScanPosition } from './txn.js';

/** The first byte of a step's command name. */
const STEP = 0;

export function isWrittenStep(argv: Argv): boolean {
  return argv[0]?.[0] === STEP;
}

export function writtenStep(step: Step): Argv {
  switch (step.kind) {
    case 'lock':
      return [named('lock'), latin1(step.unit), latin1(termsOf(step)), ...keysOfStep(step)];
    case 'readRows':
      return [named('rows'), latin1(step.unit ?? ''), ...step.rows];
    case 'confirm':
      return [named('rows'), latin1(step.unit ?? '')];
    case 'readKeys':
      return [named('see'), ...step.keys];
    case 'compareKeys':
      return [
        named('seen'),
        listed(step.rows),
        ...step.seen.flatMap(({ mark, keys }) => [latin1(mark), listed(keys)]),
      ];
    case 'listKeys': {
      const from = typeof step.from === 'number' ? String(step.from) : `=${step.from}`;
      const words = [step.unit ?? '', from, String(step.count), String(step.holdWritesMs)];
      return [named('names'), ...words.map(latin1)];
    }
    case 'compareSlot':
      return [named('quiet'), latin1(step.unit ?? ''), latin1(step.mark)];
    case 'commit':
      return [named('commit'), latin1(step.unit), step.effects, ...writtenEffects(step.others)];
    case 'finish':
      return [named('finish'), latin1(step.unit), step.effects];
    case 'forget':
      return [named('forget'), latin1(step.unit)];
    case 'isOpen':
      return [named('fate'), latin1(step.unit)];
    case 'copyPages':
      return [named('home'), ...step.keys];
    case 'initialRange':
      return [named('range'), own.encodeInterval(step.interval)];
    case 'split':
      return [named('split'), own.encodeInterval(step.interval), own.encodeNewSlot(step.newSlot)];
    case 'expectMerge':
      return [named('expect'), ...(step.groupId === undefined ? [] : [own.encodeNumber(step.groupId)])];
    case 'leave':
      return [named('leave'), own.encodeMergeTarget(step.target)];
    case 'transact':
      return [named('transact'), Buffer.from(JSON.stringify(step.txn))];
    case 'digest':
      return [named('digest'), step.from.row, ...[step.from.page, step.bytes].map(own.encodeNumber)];
    case 'merge': {
      const numbers = [step.groupId, step.livesBefore].map(own.encodeNumber);
      return [named('merge'), own.encodeInterval(step.interval), ...numbers];
    }
  }
}

/** Throws FormatError if `argv` is not a valid step. */
export function readStep(argv: Argv): Step {
  const input = new Words(argv);
  const name = input.next().toString('latin1', 1);
  const step = READERS.get(name)?.(input);
  if (step === undefined) throw new FormatError(`step ${JSON.stringify(name)}`);
  input.end();
  return step;
}

const READERS: ReadonlyMap<string, (input: Words) => Step> = new Map(
  Object.entries({
    lock: readLock,
    rows: (input): Step => {
      const [unit, rows] = [input.unit(), input.rest()];
      return rows.length === 0 ? { kind: 'confirm', unit } : { kind: 'readRows', unit, rows };
    },
    see: (input): Step => ({ kind: 'readKeys', keys: input.rest() }),
    seen: (input): Step => {
      const rows = input.list();
      const seen: SeenKeys[] = [];
      while (input.hasMore) seen.push({ mark: input.text(), keys: input.list() });
      return { kind: 'compareKeys', seen, rows };
    },
    names: (input): Step => {
      const [unit, from, count, holdWritesMs] = [input.unit(), input.text(), input.number(), input.number()];
      return { kind: 'listKeys', unit, from: positionOf(from), count, holdWritesMs };
    },
    quiet: (input): Step => ({ kind: 'compareSlot', unit: input.unit(), mark: input.text() }),
    commit: (input): Step => {
      const [unit, effects] = [input.text(), input.next()];
      return { kind: 'commit', unit, effects, others: readEffects(input.rest()) };
    },
    finish: (input): Step => ({ kind: 'finish', unit: input.text(), effects: input.next() }),
    forget: (input): Step => ({ kind: 'forget', unit: input.text() }),
    fate: (input): Step => ({ kind: 'isOpen', unit: input.text() }),
    home: (input): Step => ({ kind: 'copyPages', keys: input.rest() }),
    range: (input): Step => ({ kind: 'initialRange', interval: own.decodeInterval(input.next()) }),
    split: (input): Step => {
      const [interval, newSlot] = [own.decodeInterval(input.next()), own.decodeNewSlot(input.next())];
      return { kind: 'split', interval, newSlot };
    },
    expect: (input): Step => {
      return { kind: 'expectMerge', groupId: input.hasMore ? own.decodeNumber(input.next()) : undefined };
    },
    leave: (input): Step => ({ kind: 'leave', target: own.decodeMergeTarget(input.next()) }),
    merge: (input): Step => {
      const interval = own.decodeInterval(input.next());
      const [groupId, livesBefore] = [own.decodeNumber(input.next()), own.decodeNumber(input.next())];
      return { kind: 'merge', interval, groupId, livesBefore };
    },
    transact: (input): Step => ({ kind: 'transact', txn: readJson(input.next()) }),
    digest: (input): Step => {
      const from = { row: input.next(), page: own.decodeNumber(input.next()) };
      return { kind: 'digest', from, bytes: own.decodeNumber(input.next()) };
    },
  } satisfies Record<string, (input: Words) => Step>),
);

const TERMS = /^([01])(?::(\d+))?$/;

function termsOf({ shared, waits }: LockStep): string {
  return `${waits ? 1 : 0}${shared.length > 0 ? `:${shared.length}` : ''}`;
}

function readLock(input: Words): Step {
  const unit = input.text();
  const terms = TERMS.exec(input.text());
  const keys = input.rest();
  const shared = Number(terms?.[2] ?? 0);
  if (terms === null || shared > keys.length) throw new FormatError('terms of a lock');
  const exclusive = keys.length - shared;
  return {
    ...{ kind: 'lock', unit, waits: terms[1] === '1' },
    ...{ exclusive: keys.slice(0, exclusive), shared: keys.slice(exclusive) },
  };
}

export function writtenEffects(others: readonly SlotEffects[]): Argv {
  return others.flatMap(({ groupId, effects }) => [latin1(String(groupId)), effects]);
}

export function readEffects(words: Argv): readonly SlotEffects[] {
  if (words.length % 2 === 1) throw new FormatError('effects of a unit');
  const others: SlotEffects[] = [];
  for (let at = 0; at < words.length; at += 2)
    others.push({ groupId: numberOf(words[at]!), effects: words[at + 1]! });
  return others;
}

function readJson(word: Buffer): MetadataTxn {
  try {
    return JSON.parse(word.toString()) as MetadataTxn;
  } catch (thrown) {
    throw new FormatError(`a transaction on metadata: ${(thrown as Error).message}`);
  }
}

function positionOf(text: string): ScanPosition {
  return text.startsWith('=') ? text.slice(1) : Number(text);
}

function named(name: string): Buffer {
  const bytes = Buffer.alloc(name.length + 1, STEP);
  bytes.write(name, 1, 'latin1');
  return bytes;
}

function latin1(text: string): Buffer {
  return Buffer.from(text, 'latin1');
}

function numberOf(word: Buffer): number {
  const text = word.toString('latin1');
  if (!/^\d{1,16}$/.test(text)) throw new FormatError(`number ${JSON.stringify(text)} of a step`);
  return Number(text);
}

function listed(words: Argv): Buffer {
  const out = new ByteWriter();
  encodeArgv(out, words);
  return out.finish();
}

/** Reads a step's arguments in order. Throws FormatError if one is missing or left over. */
class Words {
  private at = 0;

  constructor(private readonly argv: Argv) {}

  get hasMore(): boolean {
    return this.at < this.argv.length;
  }

  next(): Buffer {
    const word = this.argv[this.at++];
    if (word === undefined) throw new FormatError('a step without all that belongs to it');
    return word;
  }

  text(): string {
    return this.next().toString('latin1');
  }

  unit(): string | undefined {
    const text = this.text();
    return text === '' ? undefined : text;
  }

  number(): number {
    return numberOf(this.next());
  }

  list(): Argv {
    const input = new ByteReader(this.next());
    const words = decodeArgv(input);
    input.end();
    return words;
  }

  rest(): Argv {
    const rest = this.argv.slice(this.at);
    this.at = this.argv.length;
    return rest;
  }

  end(): void {
    if (this.hasMore) throw new FormatError('a step with more than belongs to it');
  }
}
