/**
 * Fills a set, in a process of its own: what it leaves behind there is not collected, or walked by the kernel, while others are timed.
 *
 * The members are added in the order in which a set keeps them, because that is quick; the key is the same.
 */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hash32 } from '../src/slot/model/key-encoding.js';
import { command, errorsOf, PipelinedClient } from './pipeline.js';

const FILE = fileURLToPath(import.meta.url);
const MEMBERS_A_COMMAND = 1000;
const COMMANDS_OUT = 8;

/** `key` on the server at `port` has `members` more members when it resolves. */
export async function fillSet(port: number, key: string, members: number): Promise<void> {
  const child = fork(FILE, [`${port}`, key, `${members}`], { execArgv: [] });
  const code = await new Promise((resolve) => child.once('exit', resolve));
  if (code !== 0) throw new Error(`the set ${key} could not be filled`);
}

async function fill(port: number, key: string, members: number): Promise<void> {
  const client = await PipelinedClient.open(port);
  const order = inHashOrder(members);
  let at = 0;
  await client.run(COMMANDS_OUT, () => {
    if (at >= members) return undefined;
    const some = order.subarray(at, at + MEMBERS_A_COMMAND);
    at += some.length;
    return command('SADD', key, ...Array.from(some, (packed) => memberOf(packed % MEMBERS_MAX)));
  });
  const errors = errorsOf([client]);
  client.close();
  if (errors !== '') throw new Error(`SADD: ${errors}`);
}

/** Above any number of members: the number and the greater part of the hash fit a double together. */
const MEMBERS_MAX = 2 ** 24;
const HASH_SHARE = 2 ** 4;

const memberOf = (number: number): string => `member:${number}`;

/** Each member's number below its hash. */
function inHashOrder(members: number): Float64Array {
  const packed = new Float64Array(members);
  for (let number = 0; number < members; number++) {
    const hash = Math.floor(hash32(Buffer.from(memberOf(number))) / HASH_SHARE);
    packed[number] = hash * MEMBERS_MAX + number;
  }
  return packed.sort();
}

if (process.argv[1] === FILE) {
  const [port, key, members] = process.argv.slice(2) as [string, string, string];
  await fill(Number(port), key, Number(members));
}
