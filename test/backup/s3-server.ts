/** Runs an S3-compatible server as a child process. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

export interface S3Server {
  readonly process: Child;
  /** The environment variables that direct a program to this server. */
  readonly variables: Readonly<Record<string, string>>;
}

/** Starts a server with a bucket named `kept`, and stops it when the test ends. */
export async function startS3(context: TestContext): Promise<S3Server['variables']> {
  const server = await spawnS3(temporaryDirectory(context), 'kept');
  context.after(() => server.process.signal('SIGTERM'));
  return server.variables;
}

export async function spawnS3(directory: string, bucket: string, listenPort = 0): Promise<S3Server> {
  const program = join(packageRoot(), 'node_modules', 's3rver', 'bin', 's3rver.js');
  const locationArgs = ['--directory', directory, '--address', '127.0.0.1', '--port', `${listenPort}`];
  // The server's continuation tokens use a cipher that OpenSSL has deprecated.
  const args = ['--openssl-legacy-provider', program, ...locationArgs, '--configure-bucket', bucket];
  const child = new Child([process.execPath, ...args], { showStderr: true });
  const listening = /listening on .*:(\d+)\D*\n/;
  const [, port] = listening.exec(await child.waitFor(listening))!;
  const keys = { AWS_ACCESS_KEY_ID: 'S3RVER', AWS_SECRET_ACCESS_KEY: 'S3RVER' };
  const endpoint = { AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`, AWS_EC2_METADATA_DISABLED: 'true' };
  return { process: child, variables: { ...keys, ...endpoint } };
}
