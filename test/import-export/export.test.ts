/** Exports large values in chunks from the real command handlers into an RDB stream, and reads them back. */
import assert from 'node:assert/strict';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { test } from 'node:test';
import { FEATURE_LEVEL } from '../../src/cluster/features.js';
import { type Argv, argToBuffer } from '../../src/import-export/client/command-encoding.js';
import type { CommandRunner } from '../../src/import-export/client/command-runner.js';
import { Spool } from '../../src/import-export/export/spool.js';
import { exportRdb } from '../../src/import-export/export/table-export.js';
import { RdbReader } from '../../src/rdb/file-reader.js';
import type { ValuePart } from '../../src/rdb/value.js';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { encodeReply } from '../../src/resp/encoder.js';
import { array, EMPTY_ARRAY, NULL_ARRAY, OK, type Reply, simple } from '../../src/resp/reply.js';
import { ReplyWriter } from '../../src/resp/writer.js';
import { realEnv } from '../../testkit/real-env.js';
import { FakeSlot } from '../commands/fake-slot.js';
import { execute } from '../commands/harness.js';

/** The year 2100. */
const LATER_MS = 4_102_444_800_000;
const COUNT = 3000;
const long = (text: string): string => text.padEnd(400, '.');

/** A single slot with transactions. The first `conflicts` transactions fail with a WATCH conflict. */
class SingleSlotRunner implements CommandRunner {
  readonly connections = 1;
  readonly slot = new FakeSlot(1000);
  private queued: Reply[] | undefined;

  constructor(private conflicts = 0) {}

  sendAll(commands: readonly Argv[]): Promise<readonly Reply[]> {
    return Promise.resolve(commands.map((argv) => toResp2(this.reply(argv))));
  }

  private reply(argv: Argv): Reply {
    if (argv[0] === 'FUNCTION') return EMPTY_ARRAY;
    if (argv[0] === 'WATCH') return OK;
    if (argv[0] === 'MULTI') {
      this.queued = [];
      return OK;
    }
    if (argv[0] === 'EXEC') {
      const replies = this.queued!;
      this.queued = undefined;
      return this.conflicts-- > 0 ? NULL_ARRAY : array(replies);
    }
    const reply = execute(this.slot, argv.map(argToBuffer));
    this.queued?.push(reply);
    return this.queued === undefined ? reply : simple('QUEUED');
  }
}

/** Returns the reply as a RESP2 client receives it. */
function toResp2(reply: Reply): Reply {
  const writer = new ReplyWriter();
  encodeReply(reply, 2, writer);
  const decoder = new ReplyDecoder();
  decoder.feed(writer.take());
  return decoder.next()!;
}

async function exportValues(runner: CommandRunner): Promise<ReadonlyMap<string, readonly ValuePart[]>> {
  const spool = new Spool(join(tmpdir(), `talus-export-test-${process.pid}`));
  const reader = new RdbReader();
  const values = new Map<string, ValuePart[]>();
  let parts: ValuePart[] = [];
  for await (const bytes of exportRdb({ runner, env: realEnv, spool })) {
    reader.feed(bytes);
    for (let item = reader.next(); item !== undefined; item = reader.next()) {
      if (item.kind === 'key') {
        parts = [];
        values.set(item.key.toString(), parts);
      }
      if (item.kind === 'part') parts.push(item.part);
    }
  }
  await spool.close();
  return values;
}

test('large collections are exported completely, even if they change during the export', async () => {
  const each = <Arg>(argsAt: (at: number) => readonly Arg[]): Arg[] =>
    Array.from({ length: COUNT }, (_, at) => argsAt(at)).flat();
  const runner = new SingleSlotRunner(2);
  await runner.sendAll([
    ['RPUSH', 'list', ...each((at) => [long(`${at}`)])],
    ['SADD', 'set', ...each((at) => [long(`${at}`)])],
    ['ZADD', 'zset', ...each((at) => [at / 4, long(`${at}`)])],
    ['HSET', 'hash', ...each((at) => [long(`${at}`), at])],
    ['HSET', 'expiring', ...each((at) => [long(`${at}`), at])],
    ['HPEXPIREAT', 'expiring', LATER_MS, 'FIELDS', 1, long('2000')],
  ]);
  const values = await exportValues(runner);
  const all = <Kind extends ValuePart['kind']>(key: string, kind: Kind): (ValuePart & { kind: Kind })[] =>
    values.get(key)!.map((part) => {
      assert.equal(part.kind, kind);
      return part as ValuePart & { kind: Kind };
    });
  const texts = each((at) => [long(`${at}`)]);
  assert.deepEqual(
    all('list', 'list').flatMap((part) => part.elements.map(String)),
    texts,
  );
  assert.deepEqual(
    all('set', 'set')
      .flatMap((part) => part.elements.map(String))
      .sort(),
    texts.toSorted(),
  );
  const scores = all('zset', 'zset').flatMap((part) =>
    part.members.map((item) => `${item.score} ${item.member}`),
  );
  assert.deepEqual(scores.sort(), texts.map((text, at) => `${at / 4} ${text}`).sort());
  for (const key of ['hash', 'expiring']) {
    const fields = all(key, 'hash').flatMap((part) => part.fields);
    assert.deepEqual(
      fields.map((item) => `${item.key} ${item.value}`).sort(),
      texts.map((text, at) => `${text} ${at}`).sort(),
    );
    const volatile = fields.filter(({ expireAtMs }) => expireAtMs !== undefined);
    const expected = key === 'hash' ? [] : [[long('2000'), LATER_MS]];
    assert.deepEqual(
      volatile.map((item) => [String(item.key), item.expireAtMs]),
      expected,
    );
  }
});

test('a change during the export is detected even if the check for it fails once', async () => {
  const slot = new SingleSlotRunner();
  const elements = Array.from({ length: COUNT }, (_, at) => long(`${at}`));
  await slot.sendAll([['RPUSH', 'list', ...elements]]);
  let state: 'unchanged' | 'changed' | 'checked' = 'unchanged';
  const runner: CommandRunner = {
    connections: 1,
    async sendAll(commands) {
      const replies = await slot.sendAll(commands);
      const name = commands.at(-1)![0];
      if (name === 'LRANGE' && state === 'unchanged') {
        await slot.sendAll([['LMOVE', 'list', 'list', 'LEFT', 'RIGHT']]);
        state = 'changed';
      }
      if (name !== 'EXEC' || state !== 'changed') return replies;
      state = 'checked';
      return replies.with(-1, {
        kind: 'error',
        text: 'UNCERTAIN the command may or may not have been executed',
      });
    },
  };
  const parts = (await exportValues(runner)).get('list')!;
  const exported = parts.flatMap((part) => (part.kind === 'list' ? part.elements.map(String) : []));
  assert.deepEqual(exported, [...elements.slice(1), elements[0]]);
});

test('a large value that is replaced by another type during the export is read again in chunks', async () => {
  const slot = new SingleSlotRunner(1);
  const elements = Array.from({ length: COUNT }, (_, at) => long(`${at}`));
  await slot.sendAll([['RPUSH', 'key', ...elements]]);
  const runner: CommandRunner = {
    connections: 1,
    async sendAll(commands) {
      assert.ok(commands.every(([name]) => name !== 'DUMP'));
      const replies = await slot.sendAll(commands);
      if (commands[0]![0] === 'LRANGE')
        await slot.sendAll([
          ['DEL', 'key'],
          ['SADD', 'key', ...elements],
        ]);
      return replies;
    },
  };
  const parts = (await exportValues(runner)).get('key')!;
  const members = parts.flatMap((part) => (part.kind === 'set' ? part.elements.map(String) : []));
  assert.deepEqual(members.sort(), elements.toSorted());
});

test('an unreadable key fails the export with an error that names it', async () => {
  const slot = new SingleSlotRunner();
  await slot.sendAll([['SET', 'fine', '1']]);
  const rejected = array([
    { kind: 'integer', value: -1 },
    { kind: 'error', text: 'ERR too large' },
  ]);
  const runner: CommandRunner = {
    connections: 1,
    sendAll: async (commands) =>
      (await slot.sendAll(commands)).map((reply, at) => (commands[at]![0] === 'EXEC' ? rejected : reply)),
  };
  const spool = new Spool(join(tmpdir(), `talus-export-refused-${process.pid}`));
  const readAll = async (): Promise<void> => {
    for await (const _ of exportRdb({ runner, env: realEnv, spool }));
  };
  await assert.rejects(readAll, /cannot export key "fine": ERR too large/);
});

test('field expiries that an older version stored beyond the limit of Redis are exported as that limit', async () => {
  const runner = new SingleSlotRunner();
  const names = Array.from({ length: COUNT }, (_, at) => long(`f${at}`));
  runner.slot.featureLevel = 6;
  await runner.sendAll([
    ['HSET', 'small', 'late', 1, 'soon', 2],
    ['HSET', 'large', 'late', 1, 'soon', 2, ...names.flatMap((name) => [name, name])],
    ...['small', 'large'].flatMap((key): Argv[] => [
      ['HEXPIREAT', key, 1_800_000_000_000, 'FIELDS', 1, 'late'],
      ['HPEXPIREAT', key, LATER_MS, 'FIELDS', 1, 'soon'],
    ]),
  ]);
  runner.slot.featureLevel = FEATURE_LEVEL;
  const values = await exportValues(runner);
  for (const key of ['small', 'large']) {
    const fields = values.get(key)!.flatMap((part) => (part.kind === 'hash' ? part.fields : []));
    const times = fields.flatMap(({ expireAtMs }) => expireAtMs ?? []).sort((item, other) => item - other);
    assert.deepEqual(times, [LATER_MS, 2 ** 46 - 1], key);
  }
});
