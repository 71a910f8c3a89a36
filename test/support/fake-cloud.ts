// A loopback server that fakes the Splunk, AWS and Google APIs that the log drivers use. When run as a program with the
// arguments PORT FILE, it appends every request to FILE.
import { appendFileSync } from 'node:fs';
import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';

export type CloudRequest = Readonly<{
  path: string;
  action: string;
  headers: IncomingHttpHeaders;
  body: string;
}>;
export type CloudAnswer = readonly [status: number, body: string | object];

/** Returns environment variables that redirect all cloud endpoints of the log drivers to the port. */
export function cloudEnvironment(port: number): Record<string, string> {
  const url = `http://127.0.0.1:${port}`;
  return {
    AWS_ENDPOINT_URL_CLOUDWATCH_LOGS: url,
    AWS_EC2_METADATA_SERVICE_ENDPOINT: url,
    SHOAL_ECS_AGENT_URL: url,
    CLOUDSDK_API_ENDPOINT_OVERRIDES_LOGGING: url,
    CLOUDSDK_AUTH_TOKEN_HOST: `${url}/token`,
    GCE_METADATA_HOST: `127.0.0.1:${port}`,
  };
}

const keys = (id: string) => ({
  AccessKeyId: id,
  SecretAccessKey: 'hidden-key',
  Token: 'hidden/session',
  Expiration: '2026-01-01T01:00:00Z',
});
const PAGES: Readonly<Record<string, string | object>> = {
  '/services/collector/event/1.0': { text: 'Success', code: 0 },
  '/latest/api/token': 'session',
  '/latest/meta-data/placement/region': 'eu-north-1',
  '/latest/meta-data/iam/security-credentials/': 'role',
  '/latest/meta-data/iam/security-credentials/role': keys('INSTANCE'),
  '/v2/credentials/task': keys('TASK'),
  '/computeMetadata/v1/project/project-id': 'shop',
  '/computeMetadata/v1/instance/zone': 'projects/1/zones/europe-west1-b',
  '/computeMetadata/v1/instance/name': 'vm',
  '/computeMetadata/v1/instance/id': '9007199254740993',
  '/computeMetadata/v1/instance/service-accounts/default/token': {
    access_token: 'hidden-of-machine',
    expires_in: 3600,
  },
  '/token': { access_token: 'hidden-of-file', expires_in: 3600 },
  '/v2/entries:write': {},
};

export class FakeCloud {
  readonly requests: CloudRequest[] = [];
  /** CloudWatch log groups and streams, as `GROUP` and `GROUP:STREAM`. */
  readonly created = new Set<string>();
  /** Overrides the response to a request, unless it returns undefined. */
  intercept: (request: CloudRequest) => CloudAnswer | undefined = () => undefined;

  readonly listener: RequestListener = async (incoming, response) => {
    const { url: path = '', headers } = incoming;
    const bytes = await buffer(incoming);
    const body = String(headers['content-encoding'] === 'gzip' ? gunzipSync(bytes) : bytes);
    const action = String(headers['x-amz-target'] ?? '').replace('Logs_20140328.', '');
    const request = { path, action, headers, body };
    this.requests.push(request);
    const [status, answer] = this.intercept(request) ?? this.#answer(request);
    response.writeHead(status, { location: '/moved', connection: 'close' });
    response.end(typeof answer === 'string' ? answer : JSON.stringify(answer));
  };

  #answer({ path, action, headers, body }: CloudRequest): CloudAnswer {
    if (path.startsWith('/latest/meta-data') && headers['x-aws-ec2-metadata-token'] !== 'session')
      return [401, ''];
    if (path.startsWith('/computeMetadata') && headers['metadata-flavor'] !== 'Google')
      return [403, ''];
    if (action === '') return [path in PAGES ? 200 : 404, PAGES[path] ?? ''];
    const { logGroupName: group, logStreamName } = JSON.parse(body);
    const stream = `${group}:${logStreamName}`;
    const needed = { PutLogEvents: stream, CreateLogStream: group }[action];
    const made = { CreateLogStream: stream, CreateLogGroup: group }[action];
    if (needed && !this.created.has(needed)) return [400, { __type: 'ResourceNotFoundException' }];
    if (this.created.has(made)) return [400, { __type: 'logs#ResourceAlreadyExistsException' }];
    if (made) this.created.add(made);
    return [200, {}];
  }
}

if (import.meta.main) {
  const [port, file = ''] = process.argv.slice(2);
  const cloud = new FakeCloud();
  cloud.intercept = (request) => void appendFileSync(file, `${JSON.stringify(request)}\n`);
  createServer(cloud.listener).listen(Number(port), '127.0.0.1');
}
