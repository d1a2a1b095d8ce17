/**
 * Tests the rendered Helm chart. Each pod's configuration is loaded as the process would load it, and every
 * referenced name must exist in the chart.
 */
import assert from 'node:assert/strict';
import { basename } from 'node:path';
import { test as register, type TestContext } from 'node:test';
import type { z } from 'zod';
import { nodeConfigSchema } from '../../src/node/config/config.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { ownManagerAddress } from '../../src/rpc/placement/manager-addresses.js';
import { loadConfig } from '../../src/runtime/config.js';
import { temporaryDirectory } from '../../testkit/directories.js';
import {
  type KubernetesObject,
  lint,
  reasonNoHelm,
  releasedChart,
  render,
  renderChart,
  renderIn,
} from './helm.js';
import { serveObjects } from './kubernetes-api.js';

interface Variable {
  readonly name: string;
  readonly value?: string;
  readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
}

interface Container {
  readonly args: readonly string[];
  readonly env: readonly Variable[];
  readonly ports: readonly { readonly name: string; readonly containerPort: number }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
  readonly readinessProbe: Probe;
  readonly livenessProbe: Probe;
}

interface Probe {
  readonly httpGet: { readonly path: string; readonly port: string };
}

interface PodSpec {
  readonly enableServiceLinks: boolean;
  readonly terminationGracePeriodSeconds: number;
  readonly containers: readonly [Container];
  readonly volumes: readonly { readonly name: string }[];
}

interface StatefulSetSpec {
  readonly serviceName: string;
  readonly replicas: number;
  readonly podManagementPolicy: string;
  readonly template: { readonly spec: PodSpec };
  readonly volumeClaimTemplates: readonly KubernetesObject[];
}

/** Returns the pod fields that Kubernetes provides through the downward API. */
const fieldsOf = (pod: string): Readonly<Record<string, string>> => ({
  'metadata.name': pod,
  'spec.nodeName': 'machine-7',
  "metadata.labels['topology.kubernetes.io/zone']": '',
});

const skip = reasonNoHelm() ?? false;

function test(name: string, run: (context: TestContext) => void | Promise<void>): void {
  register(name, { skip }, run);
}

test('the chart passes helm lint', lint);

const WITH_PM = ['shop-talus-node', 'shop-talus-pm'];
const WITHOUT_PM = ['shop-talus-node'];

test('nodes run the built-in PM with the configured PM settings, and the first node lists itself as a PM', () => {
  const objects = render(
    'pm.config.default-table-slots=8',
    'pm.config.balance-leaders=false',
    'pm.config.bootstrap-nodes=2',
    'pm.config.port=9300',
    'node.config.replace-after-seconds=0',
    'pm.config.replace-after-seconds=60',
  );
  assert.deepEqual(setsIn(objects), WITHOUT_PM);
  const node = configOf(nodeConfigSchema, objects, 'shop-talus-node');
  assert.ok(node.manager && node.bootstrap);
  assert.deepEqual([node.pm.length, node.pm[0]], [3, ownManagerAddress(node)]);
  assert.deepEqual(
    [node.defaultTableSlots, node.balanceLeaders, node.replaceAfterSeconds, node.port],
    [8, false, 0, 9221],
  );
});

test('adding nodes extends the bootstrap list without restarting running pods', () => {
  const [three, five] = [render(), render('node.replicas=5')];
  assert.equal(configOf(nodeConfigSchema, five, 'shop-talus-node').pm.length, 5);
  assert.deepEqual(setOf(five, 'shop-talus-node').template, setOf(three, 'shop-talus-node').template);
});

test('upgrading an installation of the released chart changes only the version in its objects', async (context) => {
  const chart = releasedChart(temporaryDirectory(context));
  if (chart === undefined) return context.skip('the released version is not in this clone');
  for (const values of [
    [],
    ['pm.replicas=2', 'pm.config.metadata=etcd://etcd:2379', 'tls.clusterSecret=own'],
  ]) {
    const installed = renderChart(chart, values);
    const cluster = await serveObjects(context, installed);
    assert.deepEqual(await renderIn(cluster, ...values), installed);
    await assert.rejects(
      renderIn(cluster, ...values, 'pm.enabled=false'),
      /this release stores its metadata in a standalone PM/,
    );
  }
  // Rendered without access to a cluster, as some tools do.
  assert.deepEqual(render('auth.existingSecret=own'), renderChart(chart, ['auth.existingSecret=own']));
});

test('an installation keeps its PM mode, and a reinstallation finds the volume of its PM', async (context) => {
  const own = { apiVersion: 'v1', kind: 'Secret', metadata: { name: 'own' }, spec: {} };
  const volume = { ...own, kind: 'PersistentVolumeClaim', metadata: { name: 'data-shop-talus-pm-0' } };
  const empty = await serveObjects(context, [own]);
  assert.deepEqual(setsIn(await renderIn(empty, 'auth.existingSecret=own')), WITHOUT_PM);
  assert.deepEqual(setsIn(render('auth.existingSecret=own', 'pm.enabled=false')), WITHOUT_PM);
  assert.deepEqual(setsIn(await renderIn(await serveObjects(context, [volume]))), WITH_PM);
  const installed = render();
  const builtInCluster = await serveObjects(context, [...installed, volume]);
  assert.deepEqual(await renderIn(builtInCluster), installed);
  await assert.rejects(
    renderIn(builtInCluster, 'pm.config.metadata=etcd://etcd:2379'),
    /this release uses the built-in PM/,
  );
  assert.throws(() => render('pm.enabled=maybe'), /expected true, false or null/);
});

test('nodes and PM accept the configuration of their pods and can find each other', () => {
  const objects = render('pm.enabled=true');
  const nodes = setOf(objects, 'shop-talus-node');
  const pm = setOf(objects, 'shop-talus-pm');
  const node = configOf(nodeConfigSchema, objects, 'shop-talus-node');
  const manager = configOf(pmConfigSchema, objects, 'shop-talus-pm');
  assert.equal(node.name, 'shop-talus-node-0');
  assert.equal(node.advertiseHost, `shop-talus-node-0.${nodes.serviceName}.data.svc.cluster.local`);
  assert.equal(node.machine, 'machine-7');
  assert.deepEqual(node.pm, [manager.advertise]);
  assert.equal(manager.advertise, `shop-talus-pm-0.${pm.serviceName}.data.svc.cluster.local:9300`);
  assert.equal(manager.bootstrapNodes, nodes.replicas);
});

test('pods do not get the variables that Kubernetes derives from Services', () => {
  for (const { spec } of render('pm.enabled=true').filter(({ kind }) => kind === 'StatefulSet')) {
    const { podManagementPolicy, template } = spec as unknown as StatefulSetSpec;
    assert.equal(template.spec.enableServiceLinks, false);
    assert.equal(podManagementPolicy, 'Parallel');
  }
});

for (const hasPm of [false, true])
  test(`every name that a pod refers to exists, ${hasPm ? 'with' : 'without'} a separate PM`, () => {
    const objects = render(`pm.enabled=${hasPm}`, 'tls.clusterSecret=own', 'tls.clientSecret=clients');
    const services = objects.filter(({ kind }) => kind === 'Service');
    for (const { spec } of objects.filter(({ kind }) => kind === 'StatefulSet')) {
      const { serviceName, template, volumeClaimTemplates } = spec as unknown as StatefulSetSpec;
      assert.ok(
        services.some(
          ({ metadata, spec: { clusterIP } }) => metadata.name === serviceName && clusterIP === 'None',
        ),
      );
      const [container] = template.spec.containers;
      const volumes = [
        ...template.spec.volumes.map(({ name }) => name),
        ...volumeClaimTemplates.map(({ metadata }) => metadata.name),
      ];
      assert.deepEqual(container.volumeMounts.map(({ name }) => name).sort(), volumes.sort());
      assert.equal(container.readinessProbe.httpGet.path, '/readyz');
      assert.equal(container.livenessProbe.httpGet.path, '/healthz');
      assert.ok(container.ports.some(({ name }) => name === container.readinessProbe.httpGet.port));
    }
    const { respTlsCertFile, tlsCaFile } = configOf(nodeConfigSchema, objects, 'shop-talus-node');
    assert.deepEqual(
      [respTlsCertFile, tlsCaFile],
      ['/etc/talus/client-tls/tls.crt', '/etc/talus/tls/ca.crt'],
    );
  });

test('the termination grace period exceeds the configured drain timeout', () => {
  const spec = setOf(render('node.config.drain-timeout-ms=90000'), 'shop-talus-node').template.spec;
  assert.ok(spec.terminationGracePeriodSeconds > 95 + 10, `${spec.terminationGracePeriodSeconds} s`);
});

test('nodes are given the addresses of all PMs, and several PMs require etcd', () => {
  const objects = render('pm.replicas=2', 'pm.config.metadata=etcd://etcd:2379');
  assert.equal(configOf(nodeConfigSchema, objects, 'shop-talus-node').pm.length, 2);
  assert.throws(() => render('pm.replicas=2'), /share metadata in etcd/);
  assert.throws(() => render('node.spread=maybe'), /expected required, preferred or none/);
});

function setsIn(objects: readonly KubernetesObject[]): readonly string[] {
  return objects.filter(({ kind }) => kind === 'StatefulSet').map(({ metadata }) => metadata.name);
}

function setOf(objects: readonly KubernetesObject[], name: string): StatefulSetSpec {
  const found = objects.find(({ kind, metadata }) => kind === 'StatefulSet' && metadata.name === name);
  assert.ok(found, name);
  return found.spec as unknown as StatefulSetSpec;
}

/**
 * Loads the configuration of the first pod in the StatefulSet. The secret files do not exist here, so secrets
 * come from the environment.
 */
function configOf<Schema extends z.ZodObject>(
  schema: Schema,
  objects: readonly KubernetesObject[],
  set: string,
): z.output<Schema> {
  const [container] = setOf(objects, set).template.spec.containers;
  const file = basename(container.args.at(-1)!);
  const text = objects.find(({ kind }) => kind === 'ConfigMap')!.data![file]!;
  const env: Record<string, string> = {
    TALUS_CLUSTER_TOKEN: 'token',
    TALUS_DEFAULT_TABLE_PASSWORD: 'password',
  };
  for (const { name, value, valueFrom } of container.env) {
    const plain = value?.replace(/\$\((\w+)\)/g, (_, other: string) => env[other]!);
    env[name] = plain ?? fieldsOf(`${set}-0`)[valueFrom!.fieldRef.fieldPath]!;
  }
  return loadConfig(schema, { file, text, env });
}
