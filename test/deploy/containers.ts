/**
 * Describes the containers that Docker and Kubernetes would start, based on the compose file and the rendered
 * chart.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parse } from 'yaml';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { type KubernetesObject, render } from './helm.js';

export interface Container {
  readonly name: string;
  /** The name that other containers resolve. */
  readonly dnsName: string;
  /** The arguments of `talus`. */
  readonly args: readonly string[];
  readonly env: Readonly<Record<string, string>>;
}

export interface Deployment {
  readonly containers: readonly Container[];
  /** The contents of the mounted files by path. They are the same in all containers. */
  readonly files: Readonly<Record<string, string>>;
  readonly password: string;
  /** The arguments of `talus` that show the cluster status from inside a container. */
  readonly status: readonly string[];
}

interface Service {
  readonly command?: readonly string[];
  readonly environment: Readonly<Record<string, string | number>>;
}

const readDocker = (name: string): string =>
  readFileSync(join(packageRoot(), 'deploy', 'docker', name), 'utf8');

export function composeDeployment(): Deployment {
  const { services } = parse(readDocker('compose.yaml'), { merge: true }) as {
    services: Record<string, Service>;
  };
  const imageArgs = JSON.parse(/^CMD (.*)$/m.exec(readDocker('Dockerfile'))![1]!) as readonly string[];
  const password = 'a-password';
  const dotEnv: Record<string, string> = {
    TALUS_CLUSTER_TOKEN: 'a-token',
    TALUS_DEFAULT_TABLE_PASSWORD: password,
  };
  const filled = (value: string | number): string =>
    String(value).replace(/\$\{(\w+):\?.*\}/, (_, name: string) => dotEnv[name]!);
  const containers = Object.entries(services).map(([name, { command = imageArgs, environment }]) => ({
    ...{ name, dnsName: name, args: command },
    env: Object.fromEntries(Object.entries(environment).map(([key, value]) => [key, filled(value)])),
  }));
  return { containers, files: {}, password, status: ['status'] };
}

interface PodContainer {
  readonly args: readonly string[];
  readonly env: readonly {
    readonly name: string;
    readonly value?: string;
    readonly valueFrom?: { readonly fieldRef: { readonly fieldPath: string } };
  }[];
  readonly volumeMounts: readonly { readonly name: string; readonly mountPath: string }[];
}

interface SetSpec {
  readonly serviceName: string;
  readonly replicas: number;
  readonly template: { readonly spec: { readonly containers: readonly [PodContainer] } };
}

export function chartDeployment(): Deployment {
  const objects = render();
  const ofKind = (kind: string): readonly KubernetesObject[] =>
    objects.filter((object) => object.kind === kind);
  const sets = ofKind('StatefulSet');
  const [{ volumeMounts }] = (sets[0]!.spec as unknown as SetSpec).template.spec.containers;
  const mounted = (
    volume: string,
    kind: string,
    encoding: BufferEncoding,
  ): readonly (readonly string[])[] => {
    const { mountPath } = volumeMounts.find(({ name }) => name === volume)!;
    return Object.entries(ofKind(kind)[0]!.data!).map(([name, text]) => [
      join(mountPath, name),
      Buffer.from(text, encoding).toString(),
    ]);
  };
  const files = Object.fromEntries([
    ...mounted('config', 'ConfigMap', 'utf8'),
    ...mounted('secret', 'Secret', 'base64'),
  ]);
  return {
    ...{ containers: sets.flatMap(podsOf), files, password: files['/etc/talus/secret/default-password'] },
    status: ['status', '--cluster-token-file', '/etc/talus/secret/cluster-token'],
  };
}

function podsOf({ metadata, spec }: KubernetesObject): readonly Container[] {
  const { serviceName, replicas, template } = spec as unknown as SetSpec;
  const [container] = template.spec.containers;
  return Array.from({ length: replicas }, (_, at) => {
    const name = `${metadata.name}-${at}`;
    const fields: Record<string, string> = { 'metadata.name': name, 'spec.nodeName': `machine-${at}` };
    const env: Record<string, string> = {};
    for (const { name: key, value, valueFrom } of container.env)
      env[key] =
        value?.replace(/\$\((\w+)\)/g, (_, other: string) => env[other]!) ??
        fields[valueFrom!.fieldRef.fieldPath] ??
        '';
    return { name, dnsName: `${name}.${serviceName}.data.svc.cluster.local`, args: container.args, env };
  });
}
