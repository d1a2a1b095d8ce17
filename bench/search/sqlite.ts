/** The baseline of the search benchmark: SQLite with FTS5 and ordinary indexes. */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { sumOf } from '../../src/util/lists.js';
import { findProgram, run } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import { Unavailable } from '../servers/system.js';
import type { CorpusDocument } from './corpus.js';

const SCHEMA = `PRAGMA journal_mode = WAL;
CREATE TABLE docs (body TEXT, kind TEXT, grp TEXT, time INTEGER);
CREATE INDEX by_kind ON docs (kind);
CREATE INDEX by_group ON docs (grp);
CREATE INDEX by_time ON docs (time);
CREATE VIRTUAL TABLE words USING fts5(body, content = docs, tokenize = porter);`;

export class Sqlite {
  readonly directory: string;

  constructor(private readonly cacheBytes: number) {
    if (findProgram('sqlite3') === undefined) throw new Unavailable('sqlite3 is not installed');
    this.directory = temporaryDirectory();
  }

  /** Returns the CPU time in milliseconds, which excludes reading the input. */
  async load(documents: readonly CorpusDocument[]): Promise<number> {
    const file = join(this.directory, 'input.txt');
    writeFileSync(
      file,
      documents.map(({ body, kind, grp, time }) => `${body}|${kind}|${grp}|${time}\n`).join(''),
    );
    const setup = `${SCHEMA}\nCREATE TEMP TABLE input (a, b, c, d);\n.import --schema temp "${file}" input`;
    const { times } = await this.run(
      [
        'INSERT INTO docs SELECT * FROM input',
        'INSERT INTO words (rowid, body) SELECT rowid, body FROM docs',
      ],
      setup,
    );
    return sumOf(times, (ms) => ms);
  }

  /** Runs the statements on one connection, and returns the CPU time of each in milliseconds. */
  async run(
    statements: readonly string[],
    setup = '',
  ): Promise<{ readonly times: readonly number[]; readonly output: string }> {
    const input = `PRAGMA cache_size = -${this.cacheBytes >> 10};\n${setup}\n.timer on\n${statements.join(';\n')};\n`;
    const { code, stdout, stderr } = await run('sqlite3', ['-bail', join(this.directory, 'search.db')], {
      input,
      timeoutMs: 3_600_000,
    });
    if (code !== 0) throw new Error(`sqlite3 failed: ${stderr}`);
    const times = Array.from(
      stdout.matchAll(/^Run Time: .* user (\S+) sys (\S+)$/gm),
      ([, user, system]) => 1000 * (Number(user) + Number(system)),
    );
    return { times, output: stdout };
  }
}
