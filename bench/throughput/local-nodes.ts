/**
 * Compares the CPU time per command of three machines with two nodes each to that of three machines with one
 * node each, for a client that sends every command to its slot's leader. The machines are simulated on
 * loopback. Both clusters run for the whole benchmark, and receive the load in turn.
 */
import type { AdminClient } from '../../src/rpc/admin/admin-client.js';
import { BANNER, joinArguments, machineAdmin, spreadDefaultTable } from '../../testkit/local-nodes.js';
import { NodeGroup } from '../../testkit/node-group.js';
import { freePorts } from '../../testkit/ports.js';
import { eventually, retry } from '../../testkit/wait.js';
import { OptionValues, parseArgs } from '../arguments.js';
import type { LoadPlan, Target } from '../load/plan.js';
import { runLoad } from '../load/run.js';
import { totalCpuMs, waitUntilIdle } from '../probes/cpu.js';
import { quantile, Report, type Verdict } from '../report.js';

const HOST = '127.0.0.1';
const MACHINES = [1, 2, 3];
const SLOTS = 8;
const CPU_RATIO_MAX = 1.2;
/** Distance between the ports of two simulated machines. */
const MACHINE_PORTS = 4;
const LOAD = { protocol: 'resp', wait: false, connections: 48, valueBytes: 64, keys: 20_000 } as const;
const CASES = [1, 16].flatMap((pipeline) => ['get', 'set'].map((mix) => ({ mix, pipeline })));

interface Cluster {
  readonly admin: AdminClient;
  /** All nodes and supervisors. */
  readonly pids: readonly number[];
}

export async function runLocalNodes(args: readonly string[]): Promise<Verdict> {
  const options = {
    rounds: { type: 'string', default: '5' },
    seconds: { type: 'string', default: '5' },
  } as const;
  const values = new OptionValues(parseArgs({ args: [...args], options }).values);
  const [rounds, seconds] = [values.count('rounds'), values.count('seconds')];
  const report = new Report('local-nodes');
  const groups = [new NodeGroup(), new NodeGroup()];
  try {
    const clusters = [await startCluster(groups[0]!, 1), await startCluster(groups[1]!, 2)];
    for (const { mix, pipeline } of CASES) {
      const micros: number[][] = [[], []];
      // The first round is the warm-up.
      for (let round = 0; round <= rounds; round++)
        for (const [at, cluster] of clusters.entries()) {
          // A round is repeated if a leader moves during it, because the generator does not follow redirects.
          const measured = await retry(() => measureCpuMicros(cluster, { mix, pipeline, seconds }), 30_000);
          if (round > 0) micros[at]!.push(measured);
        }
      const [one, two] = micros.map((samples) => quantile(samples, 0.5)) as [number, number];
      const name = `${mix.toUpperCase()}, pipeline ${pipeline}`;
      report.detail(`${name}: ${JSON.stringify(micros)}`);
      report.line(
        `${name}: ${one.toFixed(1)} µs per command with one node per machine, ${two.toFixed(1)} µs with two`,
      );
      report.ratioAtMost(name, two / one, CPU_RATIO_MAX);
    }
  } finally {
    await Promise.all(groups.map((group) => group.stop('SIGTERM')));
  }
  return report.finish();
}

async function startCluster(group: NodeGroup, nodes: number): Promise<Cluster> {
  const offsets = Array.from({ length: MACHINES.length * MACHINE_PORTS }, (_, at) => at);
  const port = await freePorts(
    [0, 100, 200, 300, 400, 500, 700].flatMap((base) => offsets.map((at) => base + at)),
  );
  let command: readonly string[] = ['init'];
  for (const machine of MACHINES) {
    const first = port + (machine - 1) * MACHINE_PORTS;
    const identity = ['--name', `host-${machine}`, '--machine', `host-${machine}`, '--host', HOST];
    const ports = ['--port', `${first}`, '--manager-port', `${first + 500}`];
    const child = group.start(machine, [...command, ...identity, ...ports, '--nodes', `${nodes}`]);
    const output = await child.waitFor(BANNER);
    if (machine === 1) command = joinArguments(output);
  }
  const admin = machineAdmin(group.dataDir(1));
  await spreadDefaultTable(admin, SLOTS, MACHINES.length);
  const nodePids = (await admin.listNodes()).map(({ pid }) => pid);
  const pids = [...new Set([...nodePids, ...MACHINES.map((machine) => group.child(machine).pid)])];
  const isBalanced = async (): Promise<boolean> => (await leaderTargets(admin)).length === nodePids.length;
  await eventually('every node leads a slot', isBalanced, undefined, 500);
  await runLoad({
    ...LOAD,
    targets: [{ host: HOST, port }],
    mix: 'fill',
    pipeline: 16,
    warmSeconds: 0,
    seconds: 60,
  });
  return { admin, pids };
}

/** Returns the CPU time that all of the cluster's processes use per command. */
async function measureCpuMicros(
  { admin, pids }: Cluster,
  load: Pick<LoadPlan, 'mix' | 'pipeline' | 'seconds'>,
): Promise<number> {
  const targets = await leaderTargets(admin);
  const beforeMs = totalCpuMs(pids);
  const { operations, errors, firstError } = await runLoad({ ...LOAD, ...load, targets, warmSeconds: 0 });
  const cpuMs = totalCpuMs(pids) - beforeMs;
  if (errors > 0) throw new Error(`${errors} commands failed: ${firstError}`);
  await waitUntilIdle(pids, 200, 2000);
  return (1000 * cpuMs) / operations;
}

/** Returns the Redis Cluster port of each leader, with the hash slots that it serves. */
async function leaderTargets(admin: AdminClient): Promise<readonly Target[]> {
  const [nodes, slots] = await Promise.all([admin.listNodes(), admin.listSlots('default')]);
  return nodes
    .map(({ nodeId, clusterPort }) => ({
      host: HOST,
      port: clusterPort,
      hashes: slots
        .filter(({ leaderNodeId }) => leaderNodeId === nodeId)
        .map(({ firstHashSlot, lastHashSlot }) => [firstHashSlot, lastHashSlot] as const),
    }))
    .filter(({ hashes }) => hashes.length > 0);
}
