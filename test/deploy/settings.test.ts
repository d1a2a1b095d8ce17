/**
 * Checks the files in `deploy/` by loading each as the process would. This detects renamed settings,
 * out-of-range values, changed ports and outdated versions.
 */
import assert from 'node:assert/strict';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { test } from 'node:test';
import { parse } from 'yaml';
import type { z } from 'zod';
import { type NodeConfig, nodeConfigSchema } from '../../src/node/config/config.js';
import { resolvePorts } from '../../src/node/disk/data-directory-check.js';
import { pmConfigSchema } from '../../src/pm/config.js';
import { packageRoot, packageVersion } from '../../src/rpc/grpc/package-root.js';
import { ownManagerAddress } from '../../src/rpc/placement/manager-addresses.js';
import { environmentName, loadConfig } from '../../src/runtime/config.js';

const DEPLOY = join(packageRoot(), 'deploy');
const read = (...path: readonly string[]): string => readFileSync(join(DEPLOY, ...path), 'utf8');

/** Time needed in addition to the drain settings, to transfer leaderships before and close files after. */
const STOP_MARGIN_MS = 10_000;
const stopMs = ({ drainNoticeMs, drainTimeoutMs }: NodeConfig): number =>
  drainNoticeMs + drainTimeoutMs + STOP_MARGIN_MS;

const defaults = loadConfig(nodeConfigSchema, {});
const ports = resolvePorts(defaults);
const pmPort = loadConfig(pmConfigSchema, {}).port;

test('every TALUS_ variable in deploy/ is a known setting', () => {
  const known = new Set(
    [nodeConfigSchema, pmConfigSchema].flatMap((schema: z.ZodObject) =>
      Object.keys(schema.shape).flatMap((key) => [environmentName(key), environmentName(`${key}File`)]),
    ),
  );
  const files = readdirSync(DEPLOY, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name));
  const named = files.flatMap((file) => readFileSync(file, 'utf8').match(/\bTALUS_[A-Z_]*[A-Z]\b/g) ?? []);
  assert.ok(named.includes('TALUS_PM'), 'the files are read');
  assert.deepEqual(
    named.filter((name) => !known.has(name)),
    [],
  );
});

test("systemd's stop timeout exceeds the drain time", () => {
  for (const unit of ['talus-node@.service', 'talus-pm.service']) {
    const seconds = Number(/^TimeoutStopSec=(\d+)$/m.exec(read('systemd', unit))?.[1]);
    assert.ok(seconds * 1000 >= stopMs(defaults), `${unit}: ${seconds} s`);
  }
});

interface Service {
  readonly image: string;
  readonly command?: readonly string[];
  readonly environment: Readonly<Record<string, string | number>>;
  readonly ports?: readonly string[];
  readonly stop_grace_period: string;
}

function servicesIn(file: string): Readonly<Record<string, Service>> {
  return (parse(read('docker', file), { merge: true }) as { services: Record<string, Service> }).services;
}

function envOf({ environment }: Service): Record<string, string> {
  const filled = (value: string | number): string => String(value).replace(/^\$\{.*\}$/, 'secret');
  return Object.fromEntries(Object.entries(environment).map(([name, value]) => [name, filled(value)]));
}

test('the containers of the compose file have valid settings and consistent addresses', () => {
  const services = Object.entries(servicesIn('compose.yaml'));
  const managers = services.map(([name]) => `${name}:${pmPort}`);
  for (const [at, [name, service]] of services.entries()) {
    const config = loadConfig(nodeConfigSchema, { env: envOf(service) });
    assert.deepEqual([config.name, ownManagerAddress(config), config.pm], [name, managers[at], managers]);
    assert.ok(config.manager && config.bootstrap);
    assert.ok(Number.parseInt(service.stop_grace_period, 10) * 1000 >= stopMs(config));
    assert.match(service.ports![0]!, new RegExp(`^\\d+:${ports.resp}$`));
    assert.equal(service.image, `talus:${packageVersion()}`);
  }
});

test('the containers of the compose file with a separate PM have valid settings and consistent addresses', () => {
  const { pm, ...nodes } = servicesIn('compose.pm.yaml');
  const pmConfig = loadConfig(pmConfigSchema, { env: envOf(pm!) });
  assert.deepEqual(pm!.command, ['pm']);
  assert.equal(pmConfig.advertise, `pm:${pmPort}`);
  assert.equal(pmConfig.bootstrapNodes, Object.keys(nodes).length);
  for (const [name, service] of Object.entries(nodes)) {
    const config = loadConfig(nodeConfigSchema, { env: envOf(service) });
    assert.deepEqual([config.name, config.advertiseHost, config.pm], [name, name, [`pm:${pmPort}`]]);
    assert.ok(Number.parseInt(service.stop_grace_period, 10) * 1000 >= stopMs(config));
    assert.match(service.ports![0]!, new RegExp(`^\\d+:${ports.resp}$`));
    assert.equal(service.image, `talus:${packageVersion()}`);
  }
});

test('the image exposes the default ports and has a health check for both node and PM', () => {
  const image = read('docker', 'Dockerfile');
  const exposed = /^EXPOSE (.*)$/m.exec(image)![1]!.split(' ').map(Number);
  assert.deepEqual(exposed, [ports.resp, ports.cluster, ports.peer, ports.http, pmPort, pmPort + 1]);
  assert.ok(image.includes(`probe(${ports.http}).catch(() => probe(${pmPort + 1}))`), 'HEALTHCHECK');
  assert.ok(image.includes(`--tag talus:${packageVersion()}`), 'the line that builds it');
});

test('the build context of the image includes every directory that the build reads', () => {
  const { scripts } = JSON.parse(read('..', 'package.json')) as { scripts: Record<string, string> };
  const bundled = [...scripts['build:board']!.matchAll(/ (\w+)\/[\w.]+/g)].map(([, directory]) => directory);
  const copied = read('docker', 'Dockerfile.dockerignore').split('\n');
  assert.ok(bundled.length > 0);
  for (const directory of ['bin', 'src', 'proto', ...bundled])
    assert.ok(copied.includes(`!${directory}`), directory);
});

test("the chart's values are valid settings, and its version matches the package", () => {
  const chart = parse(read('helm', 'talus', 'Chart.yaml')) as { version: string; appVersion: string };
  assert.deepEqual([chart.version, chart.appVersion], [packageVersion(), packageVersion()]);
  const values = parse(read('helm', 'talus', 'values.yaml')) as Record<'node' | 'pm', { config: object }>;
  const file = 'values.yaml';
  const node = loadConfig(nodeConfigSchema, { file, text: JSON.stringify(values.node.config) });
  assert.deepEqual(resolvePorts(node), ports, 'the templates assume the default ports');
  loadConfig(pmConfigSchema, { file, text: JSON.stringify(values.pm.config) });
});
