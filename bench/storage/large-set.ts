/**
 * Fills a set, in a process of its own: what it leaves behind there is not collected, or walked by the kernel, while others are timed.
 *
 * The members are added in the order in which a set keeps them, because that is quick; the key is the same.
 */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hash32 } from '../../src/slot/model/key-encoding.js';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';

const FILE = fileURLToPath(import.meta.url);
const MEMBERS_PER_COMMAND = 1000;
const COMMANDS_IN_FLIGHT = 8;

/** `key` on the server at `port` has `members` more members when it resolves. */
export async function fillSet(port: number, key: string, members: number): Promise<void> {
  const child = fork(FILE, [`${port}`, key, `${members}`], { execArgv: [] });
  const code = await new Promise((resolve) => child.once('exit', resolve));
  if (code !== 0) throw new Error(`the set ${key} could not be filled`);
}

async function fill(port: number, key: string, members: number): Promise<void> {
  const client = await PipelinedClient.open(port);
  const order = sortByHash(members);
  let at = 0;
  await client.run(COMMANDS_IN_FLIGHT, () => {
    if (at >= members) return undefined;
    const some = order.subarray(at, at + MEMBERS_PER_COMMAND);
    at += some.length;
    return command('SADD', key, ...Array.from(some, (packed) => memberName(packed % MEMBERS_MAX)));
  });
  const errors = summarizeErrors([client]);
  client.close();
  if (errors !== '') throw new Error(`SADD: ${errors}`);
}

/** Above any number of members: the number and the greater part of the hash fit a double together. */
const MEMBERS_MAX = 2 ** 24;
const HASH_DIVISOR = 2 ** 4;

const memberName = (number: number): string => `member:${number}`;

/** Each member's number below its hash. */
function sortByHash(members: number): Float64Array {
  const packed = new Float64Array(members);
  for (let number = 0; number < members; number++) {
    const hash = Math.floor(hash32(Buffer.from(memberName(number))) / HASH_DIVISOR);
    packed[number] = hash * MEMBERS_MAX + number;
  }
  return packed.sort();
}

if (process.argv[1] === FILE) {
  const [port, key, members] = process.argv.slice(2) as [string, string, string];
  await fill(Number(port), key, Number(members));
}
