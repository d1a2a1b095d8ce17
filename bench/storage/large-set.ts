/**
 * Fills a large set from a child process, so that the resulting garbage does not disturb the process that
 * takes the measurements. Members are added in hash order, which is faster and produces the same set.
 */
import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { hash32 } from '../../src/slot/model/key-encoding.js';
import { command, PipelinedClient, summarizeErrors } from '../load/pipelined-client.js';

const FILE = fileURLToPath(import.meta.url);
const MEMBERS_PER_COMMAND = 1000;
const COMMANDS_IN_FLIGHT = 8;

/** Adds `members` members to `key` on the server at `port`. */
export async function fillSet(port: number, key: string, members: number): Promise<void> {
  const child = fork(FILE, [`${port}`, key, `${members}`], { execArgv: [] });
  const code = await new Promise((resolve) => child.once('exit', resolve));
  if (code !== 0) throw new Error(`failed to fill the set ${key}`);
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

/** A member's number is below this limit, so it fits into a double together with 28 bits of its hash. */
const MEMBERS_MAX = 2 ** 24;
const HASH_DIVISOR = 2 ** 4;

const memberName = (number: number): string => `member:${number}`;

/** Returns sorted values with a member's hash in the high bits and its number in the low bits. */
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
