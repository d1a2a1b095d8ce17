/**
 * Attributes profile samples to the stages of the request path (docs/internals/architecture.md).
 *
 * A sample belongs to the innermost Talus frame on its stack, so time in Node.js and in native code counts
 * for the stage that called it. A stack without a Talus frame is attributed by its Node.js module.
 */
import type { HeapProfiler, Profiler } from 'node:inspector';

/** Patterns match a path below `src/`, a package name or a Node.js module. The first match wins. */
const STAGES: readonly (readonly [pattern: RegExp, stage: string])[] = [
  [/^resp\//, 'RESP: parse, order, encode'],
  [/^node\/clients\//, 'session: checks, reply order'],
  [/^node\/(routing|txn)\//, 'routing and forwarding'],
  [
    /^slot\/(slot|serving|raft-scheduler|requests\/|model\/(log-entry|slot-clock))/,
    'slot: propose, schedule, reply',
  ],
  [/^slot\/checkpoint|^slot\/state\/.*dirty|^storage\/engine|npm:.*level/, 'checkpoint and engine'],
  [/^slot\/|^commands\//, 'apply: handlers, records, pool'],
  [/^raft\//, 'Raft'],
  [/^storage\//, 'binlog'],
  [/^rpc\/|^node\/peers\/|npm:@grpc|npm:protobufjs|http2/, 'peers: codec, gRPC, HTTP/2'],
  [/^node\//, 'node: other'],
  [/^node:(net|internal\/stream|internal\/streams|stream)/, 'client sockets in Node.js'],
  [/^node:(fs|internal\/fs)/, 'files in Node.js'],
  [/^node:inspector|profile\/agent|npm:prom-client|npm:tdigest/, 'profiling overhead'],
  [/^node:/, 'Node.js: other'],
];

const V8_STAGES: ReadonlyMap<string, string> = new Map([
  ['(idle)', 'idle'],
  ['(garbage collector)', 'garbage collection'],
  ['(program)', 'outside of JavaScript'],
]);

export interface Cost {
  readonly name: string;
  readonly amount: number;
}

interface Frame {
  readonly functionName: string;
  readonly url: string;
  readonly lineNumber: number;
}

interface Tally {
  readonly stages: Map<string, number>;
  readonly functions: Map<string, number>;
}

/** Returns the CPU time per stage and per function, in microseconds. */
export function cpuCosts({ nodes, samples = [], timeDeltas = [] }: Profiler.Profile): Tally {
  const byId = new Map(nodes.map((node) => [node.id, node]));
  const selfUs = new Map<number, number>();
  // Each sample represents the time since the previous one.
  for (const [at, id] of samples.entries())
    selfUs.set(id, (selfUs.get(id) ?? 0) + Math.max(0, timeDeltas[at] ?? 0));
  const tally: Tally = { stages: new Map(), functions: new Map() };
  const visit = (id: number, above: string | undefined): void => {
    const node = byId.get(id)!;
    const stage = V8_STAGES.get(node.callFrame.functionName) ?? stageForFrame(node.callFrame, above);
    note(tally, node.callFrame, stage, selfUs.get(id) ?? 0);
    for (const child of node.children ?? []) visit(child, stage);
  };
  if (nodes.length > 0) visit(nodes[0]!.id, undefined);
  return tally;
}

/** Returns the allocated bytes per stage and per function. */
export function heapCosts({ head }: HeapProfiler.SamplingHeapProfile): Tally {
  const tally: Tally = { stages: new Map(), functions: new Map() };
  const visit = (node: HeapProfiler.SamplingHeapProfileNode, above: string | undefined): void => {
    const stage = stageForFrame(node.callFrame, above);
    note(tally, node.callFrame, stage, node.selfSize);
    for (const child of node.children) visit(child, stage);
  };
  visit(head, undefined);
  return tally;
}

export function largest(
  costs: ReadonlyMap<string, number>,
  count = Number.POSITIVE_INFINITY,
): readonly Cost[] {
  const all = [...costs].map(([name, amount]) => ({ name, amount })).filter(({ amount }) => amount > 0);
  return all.sort((a, b) => b.amount - a.amount || (a.name < b.name ? -1 : 1)).slice(0, count);
}

/** Node.js frames and native frames inherit the caller's stage. Other frames determine their own. */
function stageForFrame(frame: Frame, above: string | undefined): string {
  const source = moduleName(frame.url);
  // All stages use the helpers in src/util and src/runtime.
  const isShared = source === '' || source.startsWith('node:') || /^(util|runtime)\//.test(source);
  // HTTP/2 and sockets share Node's stream code, so the outermost specific stage wins.
  if (isShared && above !== undefined && above !== 'Node.js: other') return above;
  if (source === '') return above ?? 'Node.js: other';
  return STAGES.find(([pattern]) => pattern.test(source))?.[1] ?? `other: ${source}`;
}

function moduleName(url: string): string {
  if (url.startsWith('node:')) return url;
  const packaged = /node_modules\/((?:@[^/]+\/)?[^/]+)(?!.*node_modules\/)/.exec(url)?.[1];
  if (packaged !== undefined) return `npm:${packaged}`;
  return url.replace(/^.*\/dist\/(?:src\/)?/, '').replace(/\.js$/, '');
}

function note({ stages, functions }: Tally, frame: Frame, stage: string, amount: number): void {
  if (amount === 0) return;
  stages.set(stage, (stages.get(stage) ?? 0) + amount);
  const source = moduleName(frame.url);
  const line = source === '' || source.startsWith('node:') ? '' : `:${frame.lineNumber + 1}`;
  const name = `${frame.functionName || '(anonymous)'} ${source}${line}`.trimEnd();
  functions.set(name, (functions.get(name) ?? 0) + amount);
}
