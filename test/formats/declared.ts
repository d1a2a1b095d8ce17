/**
 * Golden-file checks that the compiler runs. Several formats are `JSON.stringify` of an internal type, so renaming a property would compile
 * and still break stored data or a client. Each such type must have exactly the shape that is recorded in `golden/`.
 *
 * If this file stops compiling because you added a property, add it to the golden file. Never rename or remove one there.
 */
import type { Manifest } from '../../src/backup/catalog/format-1.js';
import type { Catalog } from '../../src/backup/catalog/history.js';
import type { CatalogRecord } from '../../src/backup/catalog/records.js';
import type { Finding } from '../../src/cli/diagnostics/doctor-findings.js';
import type { ClusterDescription } from '../../src/cluster/backup-status.js';
import type { MetadataTxn } from '../../src/cluster/metadata-slot.js';
import type { Boot, Topology, UserInfo } from '../../src/cluster/topology.js';
import type { TopologyChange } from '../../src/cluster/topology-change.js';
import type * as talus from '../../src/index.js';
import type { StoredBackupTime } from '../../src/node/disk/backup-retention.js';
import type { StoredIdentity } from '../../src/node/identity/data-directory.js';
import type { StoredRuns } from '../../src/node/identity/run-history.js';
import type { CorruptionRecord } from '../../src/node/replicas/corrupt-replicas.js';
import type { RetiredLog } from '../../src/node/replicas/retired-logs.js';
import type * as views from '../../src/pm/dashboard/wire.js';
import type { GroupRow } from '../../src/pm/group-row.js';
import type { ClusterRecord, NodeRecord, RemovedNode } from '../../src/pm/model.js';
import type { Operation } from '../../src/pm/operations/operation.js';
import type { StoredRecord } from '../../src/pm/stores/embedded.js';
import type { ChangeRow, TableRow } from '../../src/pm/table-records.js';
import type packageExports from './golden/exports.json';
import type published from './golden/published.json';
import type stored from './golden/stored.json';
import type { Shape } from './shape.js';

type StoredShapes = Shape<{
  'identity.json': StoredIdentity;
  'boot.json': Boot;
  'backup.json': StoredBackupTime;
  'runs.json': StoredRuns;
  'damage.json': CorruptionRecord[];
  'topology.json': Topology & { readonly checksum?: number };
  'topology-changes/*.json': TopologyChange;
  'meta/cluster': ClusterRecord;
  'meta/nodes/*': NodeRecord;
  'meta/removed/*': RemovedNode;
  'meta/users': UserInfo[];
  'meta/operations': Operation[];
  'meta/tables/*': TableRow;
  'meta/groups/*': GroupRow[];
  'meta/changes/*': ChangeRow;
  'embedded store record': StoredRecord;
  'metadata log entry': MetadataTxn;
  'backup catalog record': Omit<CatalogRecord, 'patch'> & { patch: Catalog };
  'restored.json': ClusterDescription;
  'retired/*.json': Omit<RetiredLog, 'table'>;
  'backup manifest': Manifest;
}>;

type PublishedShapes = Shape<{
  'doctor --json': Finding[];
  'dashboard session': views.SessionView;
  'dashboard redirect': views.NotLeaderView;
  'dashboard overview': views.Overview;
  'dashboard slots': views.SlotsView;
  'dashboard heat': views.HeatView;
  'dashboard commands': views.CommandsView;
  'dashboard keys': (request: views.KeysRequest) => views.KeysPage;
  'dashboard value': (request: views.ValueRequest) => views.ValuePage;
  'dashboard indexes': (request: views.DataAccess) => views.IndexesPage;
  'dashboard search': (request: views.SearchRequest) => views.SearchPage;
  'dashboard error': views.ErrorResponse;
}>;

type PackageShapes = Shape<{
  connectAdmin: (options: talus.AdminOptions) => void;
  AdminClient: talus.AdminClient;
  AdminError: Omit<talus.AdminError, keyof Error>;
  startCluster: (options: talus.LocalClusterOptions) => talus.LocalCluster;
  exports: { [Name in keyof typeof talus]: true };
}>;

/** Fails to compile, and names the property, if `Value` lacks a property of `Expected`. */
type Includes<Value extends Expected, Expected> = Value;

export type Checks = [
  Includes<StoredShapes, typeof stored>,
  Includes<typeof stored, StoredShapes>,
  Includes<PublishedShapes, typeof published>,
  Includes<typeof published, PublishedShapes>,
  Includes<PackageShapes, typeof packageExports>,
  Includes<typeof packageExports, PackageShapes>,
];
