/** The long test files that CI runs on every change. Paths are relative to `test/`, without the extension. */

/** For each page of `docs/guides/`, the files that perform its operations on real processes. */
export const TESTS_BY_GUIDE: Readonly<Record<string, readonly string[]>> = {
  'admin-api': ['cluster/admin-api.long'],
  backup: [
    'backup/backup-and-restore.long',
    'backup/restore-table.long',
    'cluster/maintenance.long',
    'deploy/operations.long',
  ],
  concepts: ['cluster/async-failover.test', 'cluster/range-table.long'],
  dashboard: ['dashboard/page.test'],
  deploy: ['cli/every-option.long', 'deploy/first-machine-lost.long', 'deploy/recovery.long'],
  install: [
    'cluster/start.long',
    'cluster/startup-errors.long',
    'deploy/containers.long',
    'deploy/helm-chart.long',
    'deploy/service.long',
  ],
  'migrating-from-redis': [
    'import-export/indexes.long',
    'import-export/live-import.long',
    'import-export/module-file.long',
    'import-export/scan.long',
    'import-export/sources.long',
  ],
  monitoring: ['cluster/status.long', 'cluster/tracing.long', 'deploy/operations.long'],
  nodes: [
    'cli/local-nodes.long',
    'cluster/disk-space.long',
    'cluster/drain-one-node.long',
    'deploy/operations.long',
    'deploy/recovery.long',
  ],
  'production-checklist': ['deploy/operations.long'],
  runbook: [
    'alerts/drain.long',
    'alerts/network.long',
    'alerts/outage.long',
    'alerts/replicas.long',
    'alerts/single-node.long',
    'cluster/corruption-sample.long',
    'cluster/full-disk.long',
    'cluster/memory.long',
    'cluster/node-identity.long',
    'cluster/snapshot.long',
    'deploy/recovery.long',
    'pm/etcd-failures.long',
    'pm/etcd-restore.long',
    'pm/outdated-copy.long',
  ],
  search: ['search/backup.long'],
  security: [
    'cli/local-nodes-trust.long',
    'cluster/passwords-and-tokens.long',
    'deploy/operations.long',
    'deploy/recovery.long',
  ],
  sentinel: ['clients/sentinel.long'],
  sizing: ['cluster/memory.long', 'cluster/placement-options.long'],
  tables: ['cli/commands.long', 'cluster/replica-count.long', 'deploy/operations.long'],
  upgrading: [
    'cluster/released-data.long',
    'cluster/released-older-data.long',
    'cluster/upgrade-first-release.long',
    'cluster/upgrade.long',
  ],
};

/** Tests of the mechanisms that the operations rely on. */
const MECHANISM_TESTS = [
  'cluster/cold-writes.long',
  'cluster/expiry-batches.long',
  'cluster/loading.long',
  'jepsen/cluster.long',
  'sim/auto-split-scenario.long',
  'sim/built-in-placement.long',
  'sim/crash-points-sample.long',
  'sim/split-merge-transparency.long',
];

export const OPERATION_TESTS: ReadonlySet<string> = new Set([
  ...Object.values(TESTS_BY_GUIDE).flat(),
  ...MECHANISM_TESTS,
]);
