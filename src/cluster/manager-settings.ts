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
      .describe('initial (and minimum) number of slots of the default table'),
    defaultTableReplicas: z
      .int()
      .min(1)
      .max(REPLICAS_MAX)
      .default(3)
      .describe('number of replicas of the default table; it has fewer until enough nodes have joined'),
    defaultTablePassword: z
      .string()
      .min(1)
      .optional()
      .describe('password of the default table')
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
      .describe(
        "rebuild a node's replicas on other nodes after it has been down for this many seconds; 0 disables automatic replacement",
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
        'split a slot that grows beyond this size, and merge slots again when they are small and idle; 0 disables size-based splitting',
      )
      .meta({ unit: 'bytes' }),
    splitBusy: z
      .int()
      .min(0)
      .max(100)
      .default(75)
      .describe(
        "split a slot that uses more than this percentage of its leader's event loop for 30 seconds, if another node has spare capacity; 0 disables this",
      ),
    splitOps: z
      .int()
      .min(0)
      .default(0)
      .describe(
        'split a slot that serves more than this many commands per second, averaged over several minutes; 0 disables this',
      ),
    splitSlotsMax: z
      .int()
      .min(1)
      .max(SLOTS_MAX)
      .default(1000)
      .describe('maximum number of slots that automatic splitting may give a table'),
  };
}

function leaderSettings() {
  return {
    balanceLeaders: z
      .boolean()
      .default(true)
      .describe('keep slot leaders evenly distributed across the nodes'),
    preferredLeader: z
      .string()
      .min(1)
      .max(64)
      .optional()
      .describe(
        'name of a node that should lead every slot it has a replica of, instead of distributing leaders evenly',
      ),
    adminTokenRequired: z
      .boolean()
      .default(false)
      .describe('require the cluster token for admin calls even when listening on a loopback address'),
  };
}
