/** Adds server reflection, with which `grpcurl` needs no `.proto` files. */
import type { Server } from '@grpc/grpc-js';
import { ReflectionService } from '@grpc/reflection';
import type { PackageDefinition } from './proto.js';

export function addReflection(server: Server, ...protos: readonly PackageDefinition[]): void {
  // Every message carries the descriptors of its whole file, and the library would decode each copy.
  const messages = protos.map((proto) => Object.entries(proto).find(([, item]) => 'format' in item)!);
  new ReflectionService(Object.fromEntries(messages)).addToServer(server);
}
