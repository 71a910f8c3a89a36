// Usage: report.ts H1_SOCKET H2_SOCKET
// Prints the responses of a release's API as JSON, by host and path. A path that the release lacks is omitted.
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';

const CLUSTER_PATHS = [
  ...['/swarm', '/nodes', '/networks', '/secrets', '/configs', '/services', '/tasks'],
  ...['/users', '/tokens', '/git', '/routes', '/problems', '/autoscale'],
  ...['volumes', 'volume-locations', 'volume-replacements', 'backup-schedule', 'alert-sinks']
    .concat('ingress', 'ingress/certificates', 'dns')
    .map((name) => `/cluster/${name}`),
  '/services/scaled/autoscale',
  ...['shop', 'blog', 'followed', 'moving', 'emptying', 'renaming'].map(
    (stack) => `/stacks/${stack}/releases`,
  ),
];
const HOST_PATHS = ['/version', '/containers/json?all=1', '/volumes', '/networks', '/images/json'];

async function report(socketPath: string, paths: readonly string[]) {
  const responses: Record<string, unknown> = {};
  const read = async (path: string) => {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      get({ socketPath, path }, resolve).on('error', reject);
    });
    const body = await text(response);
    if (response.statusCode === 200) responses[path] = JSON.parse(body);
  };
  for (const path of paths) await read(path);
  for (const { Id } of responses['/containers/json?all=1'] as { Id: string }[])
    await read(`/containers/${Id}/json`);
  return responses;
}

const [, , h1 = '', h2 = ''] = process.argv;
console.log(
  JSON.stringify({
    h2: await report(h2, HOST_PATHS),
    h1: await report(h1, [...new Set([...HOST_PATHS, ...CLUSTER_PATHS])]),
  }),
);
