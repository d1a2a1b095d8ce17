/**
 * Settings that control the automatic actions of the placement manager (PM): creating the default table,
 * replacing dead nodes, splitting slots and balancing leaders. A standalone PM (`pm/config.ts`) and a node
 * that runs the built-in PM (`node/config/config.ts`) accept the same keys.
 */
import { z } from 'zod';

const GIB = 2 ** 30;
/** The number of hash slots in Redis Cluster. */
const SLOTS_MAX = 16_384;
export const REPLICAS_MAX = 7;

export interface ManagerDefaults {
  readonly replaceAfterSeconds: number;
}

export function managerSettings(defaults: ManagerDefaults) {
  return { ...tableSettings(), ...repairSettings(defaults), ...splitSettings(), ...leaderSettings() };
}

function tableSettings() {
  return {
    defaultTableSlots: z
      .int()
      .min(1)
      .max(SLOTS_MAX)
      .default(1)
      .describe(
        'Initial number of slots in the default table. Automatic merging never reduces the table below this number, until a manual split or merge sets a new minimum.',
      ),
    defaultTableReplicas: z
      .int()
      .min(1)
      .max(REPLICAS_MAX)
      .default(3)
      .describe(
        'Initial number of replicas per slot in the default table. The table has fewer replicas until enough machines have joined.',
      ),
    defaultTablePassword: z
      .string()
      .min(1)
      .optional()
      .describe('File that contains the password of the default table.')
      .meta({ secret: true }),
  };
}

function repairSettings({ replaceAfterSeconds }: ManagerDefaults) {
  return {
    replaceAfterSeconds: z
      .int()
      .min(0)
      .max(31_536_000)
      .default(replaceAfterSeconds)
      .meta({ unit: 'seconds' })
      .describe(
        "Rebuild a node's replicas elsewhere after it has been down this long, unless another machine is down too. A node that is down is replaced immediately if a new node has taken over its name. 0 disables automatic replacement.",
      ),
  };
}

function splitSettings() {
  return {
    splitBytes: z
      .int()
      .min(0)
      .default(8 * GIB)
      .describe(
        'Split a slot that grows beyond this size. Slots are merged again when they are small and idle. 0 disables size-based splitting.',
      )
      .meta({ unit: 'bytes' }),
    splitBusy: z
      .int()
      .min(0)
      .max(100)
      .default(75)
      .describe(
        "Split a slot that uses more than this percentage of its leader's event loop for 30 seconds, if another node has spare capacity and a split would divide the load. This requires balance-leaders and no preferred-leader. 0 disables it.",
      ),
    splitOps: z
      .int()
      .min(0)
      .default(0)
      .describe(
        'Split a slot that serves more than this many commands per second, averaged over several minutes, unless a split would not divide the load. 0 disables splitting based on command rate.',
      ),
    splitSlotsMax: z
      .int()
      .min(1)
      .max(SLOTS_MAX)
      .default(1000)
      .describe('Stop splitting slots automatically once a table has this many.'),
  };
}

function leaderSettings() {
  return {
    balanceLeaders: z
      .boolean()
      .default(true)
      .describe(
        "Move leaders automatically: each table's slots to one home node, and the tables evenly across the nodes.",
      ),
    spreadLeaders: z
      .boolean()
      .default(false)
      .describe(
        "Spread every table's leaders across the nodes. Otherwise a table is spread only while it would saturate its home node with requests that rarely span slots.",
      ),
    preferredLeader: z
      .string()
      .min(1)
      .max(64)
      .optional()
      .describe(
        'Name of the preferred leader node. If balance-leaders is enabled, this node leads every slot for which it has an up-to-date replica, and only the other slots are balanced.',
      ),
    adminTokenRequired: z
      .boolean()
      .default(false)
      .describe(
        'Require the cluster token for admin calls, even when listening on a loopback address. PM does not start without a token.',
      ),
  };
}
