/** The data and the clients of the memory benchmark. */

import { randomBytes, randomInt } from 'node:crypto';
import { connect } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { ReplyDecoder } from '../../src/resp/decoder.js';
import { encodeRequest, type RespClient } from '../../testkit/resp-client.js';
import { retry } from '../../testkit/wait.js';

const KEYS = 8;
const DOCUMENTS = 1000;
/** How long a stuck client stays connected. */
const STUCK_MS = 20_000;

type Command = readonly (string | Buffer)[];

export interface ClientKind {
  readonly clients: number;
  readonly pauseMs: number;
  readonly command: () => Command;
  /** The client sends its command, and never reads. */
  readonly isStuck?: boolean;
}

export const text = (bytes: number): string => randomBytes(0.75 * bytes).toString('base64');
const key = (type: string): string => `${type}:${randomInt(KEYS)}`;
const kind = (clients: number, pauseMs: number, command: () => Command): ClientKind => ({
  clients,
  pauseMs,
  command,
});
const [MESSAGE, UPLOAD] = [randomBytes(64_000), randomBytes(2_000_000)];
const ALLOCATE = "local s = ARGV[1] for i = 1, 9 do s = s .. s end return redis.call('INCR', KEYS[1])";
const READ = "return redis.call('LRANGE', KEYS[1], 0, 1999)";

export const CLIENT_KINDS: Readonly<Record<string, ClientKind>> = {
  'small write': kind(2, 20, () => ['SET', key('small'), 'value']),
  'small read': kind(2, 20, () => ['LRANGE', key('list'), '0', '1']),
  'large list': kind(16, 100, () => ['LRANGE', key('list'), `${randomInt(100)}`, '-1']),
  'large hash': kind(8, 100, () => ['HGETALL', key('hash')]),
  'large string': kind(8, 100, () => ['GET', key('string')]),
  'large write': kind(2, 1000, () => ['SET', key('upload'), UPLOAD]),
  'script with 20 MB': kind(2, 1000, () => ['EVAL', ALLOCATE, '1', key('count'), text(12_000)]),
  'script with a large reply': kind(4, 500, () => ['EVAL', READ, '1', key('list')]),
  search: kind(16, 500, () => 'FT.SEARCH docs * SORTBY body LIMIT 0 50'.split(' ')),
  cursor: kind(4, 500, () => [
    'FT.AGGREGATE',
    'docs',
    '@n:[0 200]',
    ...'LOAD 1 @body WITHCURSOR COUNT 10 MAXIDLE 30000'.split(' '),
  ]),
  publish: kind(4, 10, () => ['PUBLISH', key('channel'), MESSAGE]),
  'stuck subscriber': { ...kind(24, 0, () => ['SUBSCRIBE', key('channel')]), isStuck: true },
  'stuck reader': { ...kind(4, 0, () => ['LRANGE', key('list'), '0', '-1']), isStuck: true },
};

/** Writes lists of 8 MB, hashes of 2 MB, strings of 4 MB, and 20 MB of indexed documents. */
export async function loadData(client: RespClient): Promise<void> {
  const write = (...args: readonly string[]): Promise<unknown> => retry(() => client.query(...args));
  await write(...'FT.CREATE docs PREFIX 1 doc: SCHEMA n NUMERIC body TEXT NOINDEX'.split(' '));
  for (let n = 0; n < KEYS; n++) {
    const writes = [write('SET', `string:${n}`, text(4_000_000))];
    for (let part = 0; part < 8; part++) {
      writes.push(write('RPUSH', `list:${n}`, ...text(1_000_000).match(/.{1000}/g)!));
      writes.push(
        write(
          'HSET',
          `hash:${n}`,
          ...text(250_000)
            .match(/.{400}/g)!
            .flatMap((value, at) => [`${part}:${1000 + at}`, value]),
        ),
      );
    }
    await Promise.all(writes);
  }
  for (let from = 0; from < DOCUMENTS; from += 100)
    await Promise.all(
      Array.from({ length: 100 }, (_, n) =>
        write('HSET', `doc:${from + n}`, 'n', `${from + n}`, 'body', text(20_000)),
      ),
    );
}

/** Runs one connection until it closes. `count` gets `ok`, the text of an error, or `disconnected`. */
export async function runConnection(
  port: number,
  { command, pauseMs, isStuck }: ClientKind,
  signal: AbortSignal,
  count: (outcome: string) => void,
): Promise<void> {
  const socket = connect({ port, host: '127.0.0.1', signal }).on('error', () => {});
  const decoder = new ReplyDecoder();
  try {
    socket.write(encodeRequest(command()));
    if (isStuck) return await sleep(STUCK_MS, undefined, { signal });
    for await (const chunk of socket) {
      decoder.feed(chunk);
      const reply = decoder.next();
      if (reply === undefined) continue;
      count(reply.kind === 'error' ? reply.text : 'ok');
      await sleep(pauseMs);
      socket.write(encodeRequest(command()));
    }
  } catch {
    // The connection was reset, or the run has ended.
  } finally {
    socket.destroy();
  }
  if (!signal.aborted) count('disconnected');
  await sleep(100);
}
