// Checks that every endpoint of API 1.51 either is served or returns 501 with the name of the missing feature. No
// endpoint may return "page not found" or leave the client waiting.

import anyTest, { type TestFn } from 'ava';
import { EngineHost } from '../../../support/engine-host.ts';
import { http, rawExchange } from '../../../support/engine-http.ts';

const test = anyTest as TestFn<{ host: EngineHost }>;

test.before(async (t) => {
  t.context.host = await EngineHost.start();
});
test.after.always((t) => t.context.host.close());

const CONTAINER = '/containers/nope';
const SERVED = `
GET /containers/json
GET ${CONTAINER}/json
GET ${CONTAINER}/top
GET ${CONTAINER}/logs
GET ${CONTAINER}/stats
POST ${CONTAINER}/stop
POST ${CONTAINER}/kill
POST ${CONTAINER}/wait
POST ${CONTAINER}/exec
DELETE ${CONTAINER}
POST /containers/prune
POST /exec/nope/start
POST /exec/nope/resize
GET /exec/nope/json
GET /images/json
GET /images/lib/nope/json
GET /images/lib/nope/history
GET /images/lib/nope/get
GET /images/get?names=nope
POST /images/lib/nope/tag?repo=x
POST /images/create
POST /images/load
POST /images/prune
DELETE /images/lib/nope
POST /build
POST /build/cancel
POST /build/prune
GET /distribution/lib/nope/json
GET /volumes
GET /volumes/nope
POST /volumes/create
POST /volumes/prune
PUT /volumes/nope
DELETE /volumes/nope
GET /networks
GET /networks/nope
POST /networks/create
POST /networks/prune
DELETE /networks/nope
POST /networks/nope/connect
POST /networks/nope/disconnect
GET /_ping
HEAD /_ping
GET /info
GET /version
GET /events?until=1
GET /system/df
POST /auth
GET /plugins
GET /plugins/org/nope/json
GET /plugins/privileges
POST /plugins/pull
POST /plugins/create
DELETE /plugins/org/nope
POST /plugins/org/nope/enable
POST /plugins/org/nope/disable
POST /plugins/org/nope/upgrade
POST /plugins/org/nope/push
POST /plugins/org/nope/set
GET /swarm
POST /swarm/init
POST /swarm/join
POST /swarm/update
GET /swarm/unlockkey
POST /swarm/unlock
GET /services
POST /services/create
GET /services/nope
POST /services/nope/update
DELETE /services/nope
GET /services/nope/logs
GET /nodes
GET /nodes/nope
POST /nodes/nope/update
DELETE /nodes/nope
GET /tasks
GET /tasks/nope
GET /tasks/nope/logs
GET /secrets
POST /secrets/create
GET /secrets/nope
POST /secrets/nope/update
DELETE /secrets/nope
GET /configs
POST /configs/create
GET /configs/nope
POST /configs/nope/update
DELETE /configs/nope
POST /swarm/leave
POST /containers/create
POST /containers/nope/start
POST /containers/nope/restart
POST /containers/nope/pause
POST /containers/nope/unpause
POST /containers/nope/rename
POST /containers/nope/update
POST /containers/nope/resize
POST /containers/nope/attach
GET /containers/nope/attach/ws
GET /containers/nope/changes
GET /containers/nope/export
POST /images/lib/nope/push
GET /images/search?term=web
HEAD /containers/nope/archive
GET /containers/nope/archive
PUT /containers/nope/archive
POST /commit`;
const MISSING = `
GET ${CONTAINER}/checkpoints
POST ${CONTAINER}/checkpoints
DELETE ${CONTAINER}/checkpoints/one`;

const rows = (text: string) =>
  text
    .trim()
    .split('\n')
    .map((line) => line.split(' ') as [method: string, path: string]);

for (const prefix of ['', '/v1.24', '/v1.51']) {
  test(`every supported endpoint is routed under the prefix "${prefix}"`, async (t) => {
    for (const [method, path] of rows(SERVED)) {
      const { status, body } = await http(t.context.host.socketPath, method, `${prefix}${path}`);
      t.not(status, 501, `${method} ${path}: ${body}`);
      t.false(body.includes('page not found'), `${method} ${path}`);
    }
  });
}

test('every unsupported endpoint names the missing feature', async (t) => {
  for (const [method, path] of rows(MISSING)) {
    const { status, body } = await http(t.context.host.socketPath, method, `/v1.51${path}`);
    t.is(status, 501, `${method} ${path}: ${body}`);
    if (method !== 'HEAD') t.regex(body, /this is not supported yet: \w+/, `${method} ${path}`);
  }
});

test('an unsupported endpoint also returns its error for an upgrade request', async (t) => {
  for (const [request, protocol] of [
    ['POST /containers/web/checkpoints', 'h2c'],
    ['POST /containers/web/checkpoints', 'tcp'],
  ]) {
    const head = `${request} HTTP/1.1\r\nHost: d\r\nConnection: Upgrade\r\nUpgrade: ${protocol}\r\n\r\n`;
    const answer = await rawExchange(t.context.host.socketPath, head);
    t.regex(answer, /^HTTP\/1\.1 501 /, request);
    t.regex(answer, /this is not supported yet/, request);
  }
});

test('a path that Docker does not have either returns 404', async (t) => {
  for (const [method, path] of rows('GET /no/such\nPOST /info\nDELETE /containers')) {
    const { status, body } = await http(t.context.host.socketPath, method, path);
    t.is(status, 404);
    t.regex(body, /page not found/);
  }
});

test('POST /commit rejects a configuration with wrong types', async (t) => {
  for (const body of ['{"Env":5}', '{"User":5}', '{"Labels":{"a":5}}', '[]']) {
    const head = `POST /commit?container=nope HTTP/1.1\r\nHost: d\r\nConnection: close\r\nContent-Type: application/json\r\nContent-Length: ${body.length}\r\n\r\n`;
    t.regex(
      await rawExchange(t.context.host.socketPath, head + body),
      /^HTTP\/1\.1 400 .*invalid JSON/s,
      body,
    );
  }
});
