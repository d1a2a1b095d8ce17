/** The states into which the tests bring a cluster, and the alerts that fire in each. */

const NODE_DOWN = ['TalusNodeDown', 'TalusPeersUnreachable', 'TalusSlotsShort', 'TalusTargetDown'];
const PM_DOWN = ['TalusNoPlacementManager', 'TalusTargetDown'];

export const STATES = {
  healthy: {},
  draining: {},
  'zone added': { warning: ['TalusReplicasColocated'] },
  'node down': { warning: NODE_DOWN },
  'leaders keep failing': { warning: [...NODE_DOWN, 'TalusLeadersLost'] },
  'no quorum': {
    critical: ['TalusClusterDown', 'TalusSlotsWithoutLeader'],
    warning: [...PM_DOWN, 'TalusNodeNotReady', 'TalusPeersUnreachable'],
  },
  'total outage': { critical: ['TalusClusterDown'], warning: PM_DOWN },
  'manager port blocked': { warning: ['TalusManagerPortUnreachable', 'TalusNodeDisconnected'] },
  'follower out of space': {
    critical: ['TalusDiskLow'],
    warning: ['TalusReplicationLag', 'TalusSlotsShort'],
  },
  'split of an unavailable slot': {
    critical: ['TalusSlotsWithoutLeader'],
    warning: [...NODE_DOWN, 'TalusOperationStalled'],
  },
  'slot and PM down': {
    critical: ['TalusSlotsWithoutLeader'],
    warning: [...PM_DOWN, 'TalusPeersUnreachable'],
  },
  'PM down': { warning: PM_DOWN },
  'diverged without a majority': {
    critical: ['TalusDivergenceUnresolved'],
    warning: [...PM_DOWN, 'TalusPeersUnreachable', 'TalusReplicasDiverged', 'TalusReplicationLag'],
  },
  'replica not rebuilt': { warning: [...PM_DOWN, 'TalusReplicaDamaged', 'TalusReplicationLag'] },
  'slow commands': { warning: ['TalusSlow'] },
  'checkpoints behind': { warning: ['TalusWriteBackpressure'] },
  'never backed up': { warning: ['TalusNoBackup'] },
  'backup gap': { warning: ['TalusBackupGap'] },
  'continuous backup stopped after a gap': { warning: ['TalusBackupGap', 'TalusBackupLate'] },
  'backups stopped': { warning: ['TalusBackupStale'] },
  'old certificate': { warning: ['TalusCertificateExpiring'] },
  'disk filling': { warning: ['TalusDiskFilling', 'TalusTableGrowingFast'] },
} satisfies Record<string, Record<string, readonly string[]>>;

export type StateName = keyof typeof STATES;
