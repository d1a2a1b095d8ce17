/**
 * A loopback mock of S3 and its credential sources: instance metadata, container metadata, web identities,
 * and a bucket with Object Lock that accepts one key pair at a time.
 */
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import { buffer } from 'node:stream/consumers';
import type { TestContext } from 'node:test';
import { listen, portOf } from '../../testkit/ports.js';

const ROLE = 'backup-role';
const TOKEN = 'a-token';

function element(name: string, content: string): string {
  return `<${name}>${content}</${name}>`;
}

export function s3Error(code: string, message: string, extraXml = ''): string {
  return element('Error', element('Code', code) + element('Message', message) + extraXml);
}

/**
 * Replaces all AWS variables of this process, which is where the SDK reads them. Unless `variables` name a
 * mock, the metadata service is disabled, so that no test reaches a real one. Call it before each use of S3.
 */
export function setAwsVariables(variables: Readonly<Record<string, string>>): void {
  assert.match(variables.AWS_ENDPOINT_URL ?? '', /^http:\/\/127\.0\.0\.1:/);
  for (const name of Object.keys(process.env)) if (name.startsWith('AWS_')) delete process.env[name];
  const isolation = {
    AWS_SHARED_CREDENTIALS_FILE: '/dev/null',
    AWS_CONFIG_FILE: '/dev/null',
    AWS_EC2_METADATA_DISABLED: String(variables.AWS_EC2_METADATA_SERVICE_ENDPOINT === undefined),
  };
  Object.assign(process.env, isolation, variables);
}

export class AwsMock {
  /** The number of the key pair that is currently issued and accepted. */
  pair = 1;
  credentialTtlMs = 3_600_000;
  /** The requests for credentials, in order. */
  readonly credentialRequests: string[] = [];
  readonly objects = new Map<string, Buffer>();
  /** This many of the next requests for credentials fail with status 503. */
  outages = 0;
  /** The bucket returns these errors, one for each request, before it works again. */
  readonly bucketErrors: (readonly [status: number, xml: string])[] = [];
  /** This many of the next requests lose their connection halfway through the response. */
  resets = 0;
  region = 'us-east-1';
  url = '';

  /** The environment variables that direct a program to this server and to no other. */
  get variables(): Readonly<Record<string, string>> {
    return {
      AWS_ENDPOINT_URL: this.url,
      AWS_EC2_METADATA_SERVICE_ENDPOINT: this.url,
    };
  }

  static async start(context: TestContext): Promise<AwsMock> {
    const mock = new AwsMock();
    const server = createServer((request, response) => void mock.reply(request, response));
    await listen(server);
    context.after(() => {
      server.close();
      server.closeAllConnections();
    });
    mock.url = `http://127.0.0.1:${portOf(server)}`;
    return mock;
  }

  private async reply(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const body = await buffer(request);
    const { pathname } = new URL(request.url!, this.url);
    const end = (status: number, text: string | Buffer = ''): void =>
      void response.writeHead(status).end(text);
    if (this.resets-- > 0)
      return void response.writeHead(200, { 'content-length': 2 }).write('x', () => response.destroy());
    if (pathname.startsWith('/kept/')) return this.replyBucket(request, pathname, body, end);
    this.credentialRequests.push(`${request.method} ${pathname}`);
    if (this.outages-- > 0) return end(503);
    const expiration = new Date(Date.now() + this.credentialTtlMs).toISOString();
    const pair = { AccessKeyId: `KEY${this.pair}`, SecretAccessKey: 'secret', Expiration: expiration };
    if (pathname === '/latest/api/token' && request.method === 'PUT') return end(200, TOKEN);
    if (pathname.startsWith('/latest/meta-data/')) {
      if (request.headers['x-aws-ec2-metadata-token'] !== TOKEN) return end(401);
      return end(200, pathname.endsWith(ROLE) ? JSON.stringify({ ...pair, Token: 'session' }) : `${ROLE}\n`);
    }
    if (pathname === '/sidecar') return end(200, JSON.stringify(pair));
    if (pathname === '/container')
      return request.headers.authorization === TOKEN
        ? end(200, JSON.stringify({ ...pair, Token: 'session' }))
        : end(401);
    const form = new URLSearchParams(body.toString());
    const action = form.get('Action');
    if (!action?.startsWith('AssumeRole')) return end(404);
    if (action !== 'AssumeRole' && form.get('WebIdentityToken') !== TOKEN)
      return end(400, `<ErrorResponse>${s3Error('InvalidIdentityToken', 'Unknown issuer')}</ErrorResponse>`);
    const fields = Object.entries({ ...pair, SessionToken: 'session' });
    const keys = element('Credentials', fields.map(([name, value]) => element(name, value)).join(''));
    return end(200, element(`${action}Response`, element(`${action}Result`, keys)));
  }

  private replyBucket(
    { method, headers }: IncomingMessage,
    name: string,
    body: Buffer,
    end: (status: number, text?: string | Buffer) => void,
  ): void {
    const injected = this.bucketErrors.shift();
    if (injected !== undefined) return end(...injected);
    if (!headers.authorization?.includes(`/${this.region}/s3/`))
      return end(
        400,
        s3Error('AuthorizationHeaderMalformed', 'Wrong region', element('Region', this.region)),
      );
    if (!headers.authorization?.includes(`Credential=KEY${this.pair}/`))
      return end(400, '<Error><Code>ExpiredToken</Code></Error>');
    if (method === 'GET') {
      const bytes = this.objects.get(name);
      return bytes === undefined ? end(404) : end(200, bytes);
    }
    const checksum = createHash('md5').update(body).digest('base64');
    if (headers['content-md5'] !== checksum) return end(400, '<Error><Code>InvalidRequest</Code></Error>');
    this.objects.set(name, body);
    end(200);
  }
}
