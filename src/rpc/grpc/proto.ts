/**
 * Loads the gRPC service definitions under `proto/` at run time. proto-loader reads the same files that
 * `buf lint` checks. The build generates only the message types, into `src/rpc/generated`
 * (`bin/generate-proto-types.js`), and they depend on the options below.
 *
 * Field names are converted to camelCase, 64-bit integers to numbers (all Talus counters stay below 2^53),
 * and enums to their names. Absent fields get their default values.
 */
import { join } from 'node:path';
import type { ServiceDefinition } from '@grpc/grpc-js';
import { loadSync, type PackageDefinition } from '@grpc/proto-loader';
import { packageRoot } from './package-root.js';

export type { PackageDefinition } from '@grpc/proto-loader';

/** A message in which the sender may omit the given fields. The receiver sees their default values. */
export type WithOptional<Message, Field extends keyof Message> = Omit<Message, Field> &
  Partial<Pick<Message, Field>>;

/** These import the same large file, which is parsed only once if they are loaded together. */
const LOADED_TOGETHER = ['logs', 'restore', 'topology'].map((name) => `talus/placement/v1/${name}.proto`);

const loadedFiles = new Map<string, PackageDefinition>();

/** Loads a `.proto` file, once. The path is relative to `proto/`, for example `talus/admin/v1/admin.proto`. */
export function loadProto(file: string): PackageDefinition {
  if (!loadedFiles.has(file)) {
    const files = LOADED_TOGETHER.includes(file) ? LOADED_TOGETHER : [file];
    const loaded = parseFiles(files);
    for (const name of files) loadedFiles.set(name, loaded);
  }
  return loadedFiles.get(file)!;
}

function parseFiles(files: string[]): PackageDefinition {
  return loadSync(files, {
    includeDirs: [join(packageRoot(), 'proto')],
    keepCase: false,
    longs: Number,
    enums: String,
    defaults: true,
    oneofs: true,
  });
}

/**
 * Returns the service named `fullName`, for example `talus.admin.v1.AdminService`. Throws if the loaded files
 * do not define it.
 */
export function serviceDefinition(loaded: PackageDefinition, fullName: string): ServiceDefinition {
  const service = loaded[fullName];
  if (service === undefined || 'format' in service)
    throw new Error(`service ${fullName} is not defined in the loaded .proto files`);
  return service as ServiceDefinition;
}
