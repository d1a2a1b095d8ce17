/** A server that speaks S3's protocol, as a process of its own. */
import { join } from 'node:path';
import type { TestContext } from 'node:test';
import { packageRoot } from '../../src/rpc/grpc/package-root.js';
import { Child } from '../../testkit/child.js';
import { temporaryDirectory } from '../../testkit/directories.js';

export interface S3Server {
  readonly process: Child;
  /** What a program finds in its environment. */
  readonly variables: Readonly<Record<string, string>>;
}

/** With a bucket `kept`, until the test ends. */
export async function startS3(context: TestContext): Promise<S3Server['variables']> {
  const server = await spawnS3(temporaryDirectory(context), 'kept');
  context.after(() => server.process.signal('SIGTERM'));
  return server.variables;
}

export async function spawnS3(directory: string, bucket: string): Promise<S3Server> {
  const program = join(packageRoot(), 'node_modules', 's3rver', 'bin', 's3rver.js');
  const place = ['--directory', directory, '--address', '127.0.0.1', '--port', '0'];
  // Its marks for the next page are made with a cipher that OpenSSL has retired.
  const words = ['--openssl-legacy-provider', program, ...place, '--configure-bucket', bucket];
  const child = new Child([process.execPath, ...words], { showStderr: true });
  const listening = /listening on .*:(\d+)\D*\n/;
  const [, port] = listening.exec(await child.waitFor(listening))!;
  const keys = { AWS_ACCESS_KEY_ID: 'S3RVER', AWS_SECRET_ACCESS_KEY: 'S3RVER' };
  const endpoint = { AWS_ENDPOINT_URL: `http://127.0.0.1:${port}`, AWS_EC2_METADATA_DISABLED: 'true' };
  return { process: child, variables: { ...keys, ...endpoint } };
}
