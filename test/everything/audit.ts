/** Reads a table while no client writes, and compares its keys, values, indexes and stored code with the model. */
import assert from 'node:assert/strict';
import { show } from '../commands/harness.js';
import type { Client } from './client.js';
import type { Keyspace } from './keyspace.js';
import { command, type Line, SCRIPT_DIGEST } from './operations.js';
import type { Oracle } from './oracle.js';
import { queriesOf } from './queries.js';
import { itemsOf, textOf } from './replies.js';
import type { TableSpec, Target } from './target.js';

const PAGE = '40';
const BACKFILL_POLL_MS = 50;
const BACKFILL_POLLS_MAX = 600;

export class Audit {
  private indexChecks = 0;

  constructor(
    private readonly target: Target,
    private readonly client: Client,
    private readonly oracle: Oracle,
  ) {}

  /** Reads the keys in which the possible states differ, to rule out all but one. */
  async resolve(): Promise<void> {
    const { model, states } = this.oracle;
    for (const table of model.tables.keys()) {
      const keys = states.flatMap((state) => state.keyspace(table).differences(model.keyspace(table)));
      for (const key of new Set(keys)) await this.checkValue(table, key);
    }
  }

  async checkContents(table: string): Promise<void> {
    await this.check(table, ['keys', '*']);
    await this.check(table, ['dbsize']);
    const keys = [...this.oracle.model.keyspace(table).records.keys()];
    const idle = keys.filter((key) => key.startsWith('{idle'));
    if (idle.length > 0) await this.check(table, ['mget', ...idle]);
    for (const key of keys) if (!idle.includes(key)) await this.checkValue(table, key);
    await this.checkIndexes(table);
  }

  async checkIndexes(table: string): Promise<void> {
    for (const index of this.oracle.model.indexes(table).keys()) {
      await this.awaitBackfill(table, index);
      for (const line of queriesOf(index, this.indexChecks++)) await this.check(table, line);
    }
  }

  /** Lists the keys with every command that does so in pages. */
  async checkScans({ name: table, isByRange }: TableSpec): Promise<void> {
    const { records } = this.oracle.model.keyspace(table);
    const all = [...records.keys()].sort();
    const hashes = all.filter((key) => records.get(key)!.kind === 'hash');
    const scan = async (
      expected: string[],
      first: string,
      pageAt: (cursor: string) => Line,
    ): Promise<void> => {
      const found = new Set<string>();
      let cursor = first;
      do {
        const [next, keys] = itemsOf(await this.client.query(table, pageAt(cursor)));
        for (const key of itemsOf(keys)) found.add(textOf(key.kind === 'array' ? key.items[0]! : key));
        cursor = next!.kind === 'null' ? first : textOf(next!);
      } while (cursor !== first);
      if (!this.oracle.knows(table)) return;
      const message = `differs from the model: ${pageAt(first).join(' ')} in ${table} found ${[...found]}`;
      assert.deepEqual([...found].sort(), expected, message);
    };
    await scan(all, '0', (cursor) => ['scan', cursor, 'count', PAGE]);
    await scan(hashes, '', (cursor) => ['scanx', 'hash', cursor, 'count', PAGE]);
    if (!isByRange) return;
    await scan(all, '-', (cursor) => ['talus.range', cursor, '+', 'count', PAGE]);
    for (const name of ['pkscanrange', 'pkrscanrange'])
      await scan(hashes, '', (cursor) => [name, 'hash', cursor, '', 'limit', '2']);
  }

  /** Checks that the stored script and library have survived, and that removing them reaches every slot. */
  async checkStoredCode(table: string): Promise<void> {
    const expect = async (pattern: RegExp, ...line: string[]): Promise<void> =>
      assert.match(show(await this.client.queryOrError(table, line)), pattern);
    await expect(/^\[:1\]$/, 'script', 'exists', SCRIPT_DIGEST);
    await expect(/"libraries_count", :1/, 'function', 'stats');
    const dump = textOf(await this.client.query(table, ['function', 'dump']));
    await expect(/OK/, 'function', 'delete', 'everything');
    for (const key of 'abc') await expect(/Function not found/, 'fcall', 'run', '1', key);
    await expect(/OK/, 'function', 'restore', dump);
    await expect(/run_ro/, 'function', 'list');
    for (const name of ['script', 'function']) await expect(/OK/, name, 'flush');
    for (const key of 'abc') await expect(/NOSCRIPT/, 'evalsha', SCRIPT_DIGEST, '1', key);
    // The numbered databases share their libraries, and another one may be checked next.
    await expect(/OK/, 'function', 'restore', dump);
  }

  /** Checks that a new field and an alias cover the existing hashes, by reading them through a cursor. */
  async checkAlteredIndex(table: string): Promise<void> {
    const query = (line: string) => this.client.query(table, line.split(' '));
    for (const key of ['doc:8', 'doc:9']) await this.check(table, ['hmset', key, 'revision', '1']);
    await query('ft.create last prefix 1 doc: schema color tag');
    await query('ft.alter last schema add revision numeric');
    for (const name of ['ft.aliasadd', 'ft.aliasupdate']) await query(`${name} alias last`);
    await this.awaitBackfill(table, 'alias');
    const found: string[] = [];
    let reply = await query('ft.aggregate alias @revision>=0 load 1 @__key withcursor count 1 dialect 2');
    for (;;) {
      const [rows, cursor] = itemsOf(reply);
      for (const row of itemsOf(rows).slice(1)) found.push(textOf(itemsOf(row)[1]!));
      if (textOf(cursor!) === '0') break;
      reply = await query(`ft.cursor read alias ${textOf(cursor!)}`);
    }
    const expected = [...this.oracle.model.keyspace(table).records.keys()].filter((key) => /^doc:/.test(key));
    assert.deepEqual(found.sort(), expected.sort(), `differs from the model: the altered index has ${found}`);
    await query('ft.aliasdel alias');
    await query('ft.dropindex last');
  }

  private async awaitBackfill(table: string, index: string): Promise<void> {
    for (let polls = 0; polls < BACKFILL_POLLS_MAX; polls++) {
      const info = itemsOf(await this.client.query(table, ['ft.info', index])).map(textOf);
      if (info[info.indexOf('indexing') + 1] === '0') return;
      await this.target.sleep(BACKFILL_POLL_MS);
    }
    throw new Error(`waited too long for the backfill of ${index} in ${table}`);
  }

  private async checkValue(table: string, key: string): Promise<void> {
    const lines = this.oracle.states.flatMap((state) => readsOf(state.keyspace(table), key));
    for (const line of new Map(lines.map((one) => [one.join(), one])).values()) await this.check(table, line);
  }

  private async check(table: string, line: Line): Promise<void> {
    this.oracle.checkOne(this.client, command(table, line), await this.client.queryOrError(table, line));
  }
}

/** Returns commands whose replies determine the key's value and expiry. */
function readsOf(keyspace: Keyspace, key: string): Line[] {
  const reads: Record<string, () => Line[]> = {
    none: () => [],
    string: () => [['get', key]],
    hash: () => {
      const fields = itemsOf(keyspace.run(['hkeys', key]).reply).map(textOf);
      return [
        ['hgetall', key],
        ['hexpiretime', key, 'fields', `${fields.length}`, ...fields],
      ];
    },
    set: () => [['smembers', key]],
    zset: () => [['zrange', key, '0', '-1', 'withscores']],
    list: () => [['lrange', key, '0', '-1']],
    stream: () => [['xinfo', 'stream', key, 'full', 'count', '0']],
  };
  const type = textOf(keyspace.run(['type', key]).reply);
  return [['expiretime', key], ...(reads[type]?.() ?? [['dump', key]])];
}
