/** Renders the chart with the `helm` program on the PATH. */
import { execFileSync, spawnSync } from 'node:child_process';
import { copyFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { parseAllDocuments } from 'yaml';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { run, runSync } from '../../testkit/child.js';
import { addToPath } from '../../testkit/conda.js';

const RELEASED = '859279b';
const CHART = join(packageRoot(), 'deploy', 'helm', 'talus');

/** Returns why tests that need Helm must be skipped, or undefined if they can run. */
export function reasonNoHelm(): string | undefined {
  return addToPath('kubernetes-helm', 'helm');
}

export interface KubernetesObject {
  readonly kind: string;
  readonly metadata: { readonly name: string };
  readonly spec: Readonly<Record<string, unknown>>;
  readonly data?: Readonly<Record<string, string>>;
}

/** Renders the chart with values such as `node.replicas=5`. Throws with Helm's message if it rejects them. */
export function render(...values: readonly string[]): readonly KubernetesObject[] {
  return renderChart(CHART, values);
}

export function renderChart(chart: string, values: readonly string[]): readonly KubernetesObject[] {
  return objectsIn(helm(...templateArgs(chart, values)));
}

/** Renders the chart as `helm upgrade` does, with lookups in the cluster that `kubeconfig` points to. */
export async function renderIn(
  kubeconfig: string,
  ...values: readonly string[]
): Promise<readonly KubernetesObject[]> {
  const cluster = ['--kubeconfig', kubeconfig, '--dry-run=server', '--disable-openapi-validation'];
  const environment = { KUBECONFIG: kubeconfig, KUBECACHEDIR: dirname(kubeconfig) };
  const { code, stdout, stderr } = await run('helm', [...templateArgs(CHART, values), ...cluster], {
    environment,
  });
  if (code !== 0) throw new Error(`${stderr}${stdout}`);
  return objectsIn(stdout);
}

/**
 * Extracts the released chart into `directory`, gives it the current version number, and returns its path.
 * Returns undefined if the release is not in the Git history.
 */
export function releasedChart(directory: string): string | undefined {
  const { status, stdout } = spawnSync('git', ['-C', packageRoot(), 'archive', RELEASED, 'deploy/helm']);
  if (status !== 0) return undefined;
  execFileSync('tar', ['x', '-C', directory], { input: stdout });
  const chart = join(directory, 'deploy', 'helm', 'talus');
  // Labels and the image tag contain the version, which changes with every release.
  copyFileSync(join(CHART, 'Chart.yaml'), join(chart, 'Chart.yaml'));
  return chart;
}

function templateArgs(chart: string, values: readonly string[]): readonly string[] {
  return ['template', 'shop', chart, '--namespace', 'data', ...values.flatMap((value) => ['--set', value])];
}

function objectsIn(text: string): readonly KubernetesObject[] {
  return parseAllDocuments(text).map((document) => document.toJS() as KubernetesObject);
}

export function lint(): void {
  helm('lint', '--strict', CHART);
}

function helm(...helmArgs: readonly string[]): string {
  return runSync('helm', helmArgs);
}
