/**
 * Measures everything that a process holds: the elements of all collections that can be reached from it, and
 * its files.
 */
import { Queue } from '../../src/util/queue.js';
import type { SimMachine } from './sim-machine.js';

/** Objects of the simulator, which keep histories on purpose. */
const SIMULATOR = /^(Sim|Scheduler$|MemoryEngine$|DurableImage$|ClientConnection$)/;

export type Footprint = Map<string, number>;

/**
 * Counts the elements of each array, map, set and queue below `root`, added up by the class and field that hold
 * them.
 */
export function measureMemory(root: object, footprint: Footprint = new Map()): Footprint {
  const seen = new Set<object>([root]);
  const queue: [object, string][] = [[root, root.constructor.name]];
  for (const [value, name] of queue) {
    const visit = (child: unknown, childName: string): void => {
      if (typeof child !== 'object' || child === null || seen.has(child)) return;
      seen.add(child);
      if (!ArrayBuffer.isView(child) && !SIMULATOR.test(child.constructor?.name))
        queue.push([child, childName]);
    };
    if (value instanceof Map || value instanceof Set || value instanceof Queue || Array.isArray(value)) {
      const elements = [...(value instanceof Map ? value.values() : value)];
      add(footprint, name, elements.length);
      for (const element of elements) visit(element, `${name}[]`);
      continue;
    }
    const owner = value.constructor === Object ? name : value.constructor?.name;
    for (const [field, child] of Object.entries(value)) visit(child, `${owner}.${field}`);
  }
  return footprint;
}

/**
 * Adds the number of a machine's files and their size in KiB, by name with digits left out, and the number of
 * its engine's rows.
 */
export function measureDisk({ files, engine }: SimMachine, footprint: Footprint): void {
  for (const [path, bytes] of files.content) {
    const name = path.replace(/\d+/g, 'N');
    add(footprint, `files ${name}`, 1);
    add(footprint, `KiB of ${name}`, bytes.length / 1024);
  }
  add(footprint, 'engine rows', engine.content.slice('', '\uffff').length);
}

function add(footprint: Footprint, name: string, count: number): void {
  footprint.set(name, (footprint.get(name) ?? 0) + count);
}
