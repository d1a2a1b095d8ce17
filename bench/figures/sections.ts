/** The benchmarks whose results are published. Each fills the block of the same name in the performance page. */

export interface Section {
  /** The arguments of `npm run bench`. */
  readonly command: string;
  readonly tables: readonly string[];
  /** The heading of its comparisons in the README and the chart, if they appear there. */
  readonly group?: string;
}

const capacity = (shape: string, options: string): Section => ({
  command: `capacity --shapes ${shape} ${options} --rounds 1 --seconds 6 --warm-seconds 4 --settle-seconds 10`,
  tables: [`capacity-${shape}`, `capacity-${shape}-load`],
  group: 'One node, ten times more data than cache',
});

export const SECTIONS: Readonly<Record<string, Section>> = {
  throughput: {
    command: 'throughput',
    tables: ['throughput'],
    group: 'Three replicas, 64-byte values in memory',
  },
  'capacity-1kb': capacity('1kb', '--workloads read,uncached-read,write'),
  'capacity-100b': capacity('100b', '--pool-bytes 64MiB --workloads read,write'),
  'one-server': { command: 'one-server --seconds 2 --warm-seconds 6 --jobs 2000', tables: ['one-server'] },
  failover: { command: 'failover --kills 5', tables: ['failover'] },
  search: { command: 'search --documents 400000', tables: ['search'] },
  vectors: { command: 'vectors --count 80000', tables: ['vectors'] },
};
