/** Sends concurrent requests to a simulated cluster, and repeats those that a fault interrupts. */
import type { Reply } from '../../src/resp/reply.js';
import type { Random } from '../../src/runtime/random.js';
import type { SimCluster } from '../sim/sim-cluster.js';

/** A pipeline of commands whose arguments are latin1 strings. It must be safe to repeat. */
export type Request = readonly (readonly string[])[];

const WAIT_MS = 60_000;
const RETRY_US = 30_000;
const TRANSIENT = /^(TRYAGAIN|CLUSTERDOWN|LOADING|TIMEOUT|UNCERTAIN|BUSY|EXECABORT)/;

/** Converts a reply to strings, numbers, arrays, null and `Error`. */
export function plain(reply: Reply): unknown {
  if (reply.kind === 'array') return reply.items.map(plain);
  if (reply.kind === 'integer') return Number(reply.value);
  if (reply.kind === 'error') return new Error(reply.text);
  if ('bytes' in reply) return reply.bytes.toString('latin1');
  return 'text' in reply ? reply.text.toString() : null;
}

function encode(request: Request): Buffer {
  const commands = request.map(
    (argv) => `*${argv.length}\r\n${argv.map((arg) => `$${arg.length}\r\n${arg}\r\n`).join('')}`,
  );
  return Buffer.from(commands.join(''), 'latin1');
}

/** Sends each request on its own connection to a random node, at a random time within `spreadUs`. */
export async function sendAll(
  sim: SimCluster,
  random: Random,
  requests: readonly Request[],
  spreadUs = 1,
): Promise<unknown[][]> {
  const results: unknown[][] = [];
  const pending = new Map<number, string>();
  const send = (at: number): void => {
    const request = requests[at]!;
    const replies: unknown[] = [];
    const retry = (): void => void sim.scheduler.after(RETRY_US, 'retry', undefined, () => send(at));
    const client = sim.connect(1 + random.below(sim.machines.length), {
      closed: retry,
      reply: (reply) => {
        if (replies.push(plain(reply)) < request.length) return;
        client!.abort();
        const failure = replies.find((value) => value instanceof Error && TRANSIENT.test(value.message));
        if (failure !== undefined) {
          pending.set(at, `${request[0]!.slice(0, 3)}: ${failure}`);
          return retry();
        }
        results[at] = replies;
        pending.delete(at);
      },
    });
    if (client === undefined) retry();
    else client.send(encode(request));
  };
  requests.forEach((request, at) => {
    pending.set(at, `${request[0]!.slice(0, 3)}: no reply`);
    sim.scheduler.after(random.below(spreadUs), 'request', undefined, () => send(at));
  });
  const describe = (): string => [...pending.values(), sim.describe()].join('\n');
  await sim.wait('the replies', WAIT_MS, () => pending.size === 0, describe);
  return results;
}
