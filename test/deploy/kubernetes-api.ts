/**
 * A loopback mock of the part of the Kubernetes API that Helm needs for lookups while it renders a chart:
 * resource discovery and objects by name.
 */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { temporaryDirectory } from '../../testkit/directories.js';
import { portOf } from '../../testkit/ports.js';
import type { KubernetesObject } from './helm.js';

const KINDS: Readonly<Record<string, readonly string[]>> = {
  v1: ['ConfigMap', 'PersistentVolumeClaim', 'Secret', 'Service'],
  'apps/v1': ['StatefulSet'],
  'policy/v1': ['PodDisruptionBudget'],
};

/** Helm adds these annotations to the objects it installs, and does not modify objects without them. */
const OWNER = { 'meta.helm.sh/release-name': 'shop', 'meta.helm.sh/release-namespace': 'data' };

const pluralOf = (kind: string): string => `${kind.toLowerCase()}s`;

/** Serves `objects` in the namespace `data`. Resolves with the path of a kubeconfig file for this server. */
export async function serveObjects(
  context: TestContext,
  objects: readonly KubernetesObject[],
): Promise<string> {
  const replies = new Map<string, object>([...discovery()]);
  for (const object of objects)
    replies.set(`/api/v1/namespaces/data/${pluralOf(object.kind)}/${object.metadata.name}`, {
      ...object,
      metadata: { ...object.metadata, annotations: OWNER },
    });
  const server = createServer((request, response) => {
    const reply = replies.get(request.url!.split('?')[0]!);
    const missing = { kind: 'Status', apiVersion: 'v1', status: 'Failure', reason: 'NotFound', code: 404 };
    response.writeHead(reply === undefined ? 404 : 200, { 'content-type': 'application/json' });
    response.end(JSON.stringify(reply ?? missing));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  context.after(() => server.close());
  const path = join(temporaryDirectory(context), 'kubeconfig');
  const config = {
    ...{ apiVersion: 'v1', kind: 'Config', 'current-context': 'test' },
    clusters: [{ name: 'test', cluster: { server: `http://127.0.0.1:${portOf(server)}` } }],
    contexts: [{ name: 'test', context: { cluster: 'test' } }],
  };
  await writeFile(path, JSON.stringify(config), { mode: 0o600 });
  return path;
}

function* discovery(): Iterable<readonly [string, object]> {
  yield ['/version', { major: '1', minor: '33', gitVersion: 'v1.33.0' }];
  yield ['/api', { kind: 'APIVersions', versions: ['v1'] }];
  const groups = ['apps', 'policy'].map((name) => {
    const version = { groupVersion: `${name}/v1`, version: 'v1' };
    return { name, versions: [version], preferredVersion: version };
  });
  yield ['/apis', { kind: 'APIGroupList', apiVersion: 'v1', groups }];
  for (const [groupVersion, kinds] of Object.entries(KINDS)) {
    const resources = kinds.map((kind) => ({ name: pluralOf(kind), kind, namespaced: true, verbs: ['get'] }));
    yield [
      `/${groupVersion === 'v1' ? 'api' : 'apis'}/${groupVersion}`,
      { kind: 'APIResourceList', groupVersion, resources },
    ];
  }
}
