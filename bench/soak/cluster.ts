/** Sets up the soak test's machines and tables with the commands of the operations guide. */
import { randomBytes } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { nodePaths } from '../../src/cli/config/node-directory.js';
import type { AdminCluster } from '../../src/rpc/admin/admin-wire.js';
import { joinArguments, machineAdmin } from '../../testkit/local-nodes.js';
import { retry } from '../../testkit/wait.js';
import { DATA_TABLES } from './dataset.js';
import { HOST, Machine, STEP_MS_MAX } from './machine.js';
import type { SoakOptions } from './options.js';

export const TABLES = [...DATA_TABLES, 'jobs'] as const;
type Table = (typeof TABLES)[number];
const SLOTS: Readonly<Record<Table, number>> = { default: 4, cache: 2, products: 2, jobs: 1 };
const REPLICAS = 3;
/** The upgrade guide says not to wait for these. Backups have their own check. */
const BACKUP_RISKS = ['backup-gap', 'backup-late'];

/** All that a client is told about the cluster. Its other options keep their defaults. */
export interface Connection {
  readonly host: string;
  readonly port: number;
  readonly username: string;
  readonly password: string;
  readonly tls: { readonly ca: Buffer };
}

export class Cluster {
  /** The current members, including any that are down. */
  readonly machines = new Map<string, Machine>();
  private readonly secret = randomBytes(16).toString('hex');

  constructor(
    readonly directory: string,
    readonly options: SoakOptions,
  ) {}

  /** A running machine for admin commands. */
  get admin(): Machine {
    return [...this.machines.values()].find(({ child }) => child !== undefined)!;
  }

  async create(program: string): Promise<void> {
    for (let number = 1; number <= REPLICAS; number++) await this.add(`node-${number}`, program);
    await this.waitUntilHealthy();
    const { admin } = this;
    for (const table of TABLES) {
      const file = join(this.directory, `${table}.password`);
      writeFileSync(file, this.passwordOf(table), { mode: 0o600 });
      const action =
        table === 'default' ? ['password', table] : ['create', table, '--slots', `${SLOTS[table]}`];
      await admin.talus('table', ...action, '--password-file', file);
    }
    await admin.talus('table', 'slots', 'default', `${SLOTS.default}`, '--wait');
    await admin.talus(
      'table',
      'limit',
      'cache',
      '--size',
      `${this.options.cacheBytes}`,
      '--policy',
      'allkeys-lru',
    );
    await this.waitUntilHealthy();
  }

  async add(name: string, program: string): Promise<Machine> {
    const machine = await Machine.create(name, program, this.directory, this.options);
    const isFirst = this.machines.size === 0;
    await machine.start(
      isFirst ? ['init', '--client-tls'] : joinArguments(await this.admin.talus('join-token')),
    );
    this.machines.set(name, machine);
    return machine;
  }

  connection({ port, dataDir }: Machine, table: Table): Connection {
    const tls = { ca: readFileSync(nodePaths(dataDir).ca) };
    return { host: HOST, port, username: table, password: this.passwordOf(table), tls };
  }

  /** Waits until all machines are up, all slots are fully replicated and there is no risk. Returns the status. */
  waitUntilHealthy(): Promise<AdminCluster> {
    const client = machineAdmin(this.admin.dataDir);
    const check = async (): Promise<AdminCluster> => {
      const status = await client.getCluster();
      const risk = status.risks?.find(({ kind }) => !BACKUP_RISKS.includes(kind));
      if (risk !== undefined) throw new Error(`the cluster is at risk: ${risk.text}`);
      for (const { name, child } of this.machines.values())
        if (!status.nodes.some(({ pid, alive }) => alive && pid === child?.pid))
          throw new Error(`${name} is down`);
      for (const { name, slotList } of status.tables)
        if (!slotList.every((slot) => slot.asWished && slot.voterNodeIds.length === REPLICAS))
          throw new Error(`table ${name} does not have ${REPLICAS} replicas`);
      return status;
    };
    return retry(check, STEP_MS_MAX, 500).finally(() => client.close());
  }

  private passwordOf(table: Table): string {
    return `${table}-${this.secret}`;
  }
}
