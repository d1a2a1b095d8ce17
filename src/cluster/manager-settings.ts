/**
 * Settings of what the placement manager does by itself. The keys are the same for a process of its own (pm/config.ts) and for
 * a node that carries it (node/config/config.ts).
 */
import { z } from 'zod';

const GIB = 2 ** 30;
/** Redis Cluster's number of hash slots. */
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
      .describe('least slots of table default, when it is made'),
    defaultTableReplicas: z
      .int()
      .min(1)
      .max(REPLICAS_MAX)
      .default(3)
      .describe('replicas of table default; fewer until there are as many nodes'),
    defaultTablePassword: z
      .string()
      .min(1)
      .optional()
      .describe('password of table default')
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
      .describe('a node that is away for so long has its replicas made anew on others; 0: only by hand'),
  };
}

function splitSettings() {
  return {
    splitBytes: z
      .int()
      .min(0)
      .default(8 * GIB)
      .describe(
        'a slot with more data than this is split, and merged again when it is small and quiet; 0: never',
      )
      .meta({ unit: 'bytes' }),
    splitBusy: z
      .int()
      .min(0)
      .max(100)
      .default(75)
      .describe(
        'a slot is split that takes so many percent of its leader for half a minute, while another node has room; 0: never',
      ),
    splitOps: z
      .int()
      .min(0)
      .default(0)
      .describe('a slot is split that runs more commands a second, over some minutes; 0: never'),
    splitSlotsMax: z
      .int()
      .min(1)
      .max(SLOTS_MAX)
      .default(1000)
      .describe('slots that a table may get in this way'),
  };
}

function leaderSettings() {
  return {
    balanceLeaders: z.boolean().default(true).describe('keep leaders spread evenly over the nodes'),
    preferredLeader: z
      .string()
      .min(1)
      .max(64)
      .optional()
      .describe('name of a node that shall lead every slot it holds, instead of spreading leaders'),
    adminTokenRequired: z
      .boolean()
      .default(false)
      .describe('ask admin calls for the cluster token on loopback too'),
  };
}
