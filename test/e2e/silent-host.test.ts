// Freezes and disconnects the worker of a cluster of two hosts, and checks that the manager's node reacts to its probes.
import { readFile } from 'node:fs/promises';
import { request } from 'node:http';
import { text } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import test from 'ava';
import { STATE, type TaskView, TestCluster, until } from './support/cluster.ts';

/** `/cgi-bin/page` responds with its node's name. While `/hold` exists, it records the request and waits. */
const SERVER = String.raw`cat >/www/cgi-bin/page <<'PAGE'
#!/bin/sh
[ ! -e /hold ] || echo $REQUEST_METHOD >>/hold
while [ -e /hold ]; do usleep 100000; done
printf '\r\n%s' $NODE
PAGE
chmod +x /www/cgi-bin/page; exec serve`;
/** A node reports its responder with the first heartbeat after the process has run for 2 s. */
const RESPONDER_REPORTED_MS = 5_000;

const cluster = new TestCluster('e2e-mute');
test.before(() => cluster.up(2, 1));
test.after.always(() => cluster.down());

const onWorker = (command: string) => cluster.local(command, '--host', 'h2');

/** Sends a request through the manager's proxy. Returns the status and the node that has responded. */
function visit(method = 'GET'): Promise<string> {
  const options = { method, agent: false, headers: { host: 'web.test' } };
  return new Promise((resolve) => {
    request(`http://${cluster.host(1).address}/cgi-bin/page`, options, (response) =>
      resolve(text(response).then((body) => `${response.statusCode} ${body}`, String)),
    )
      .on('error', (error) => resolve(error.message))
      .end();
  });
}

test.serial('a manager probes a late worker that shares no network with it', async (t) => {
  const h1 = cluster.host(1);
  await cluster.ok(h1, 'network create -d overlay inner');
  await cluster.create(h1, 'inner', '-d --network inner --constraint node.hostname==h2');
  await cluster.running(h1, 'inner', 1);
  await sleep(RESPONDER_REPORTED_MS);
  await cluster.ready(h1, 2);
  await onWorker('freeze');
  await until('h2 to be down', async () =>
    (await cluster.nodes(h1)).some(({ Status }) => Status.State === 'down'),
  );
  // A node logs this only about a host that is not down yet.
  const log = await readFile(`${STATE}/${cluster.name}/h1/shoald.log`, 'utf8');
  await onWorker('thaw');
  await cluster.ok(h1, 'service rm inner');
  t.regex(log, /a node does not answer probes, avoiding it.*h2/);
});

test.serial('the GET requests that wait for one of two replicas are repeated', async (t) => {
  const h1 = cluster.host(1);
  // The worker is never marked as down, so only the probes can end the wait.
  await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5m');
  await cluster.ready(h1, 2);
  const labels = ['host=web.test', 'port=80', 'redirect=false', 'timeout=10m'];
  const route = labels.map((label) => `--label shoal.http.${label}`).join(' ');
  const flags = `-d --mode global --env NODE={{.Node.Hostname}} ${route}`;
  await cluster.create(h1, 'web', flags, 'sh', '-c', SERVER);
  const tasks = await cluster.running(h1, 'web', 2);
  const ownId = (await cluster.nodes(h1)).find(({ ManagerStatus }) => ManagerStatus)?.ID;
  const release = (isOwn: boolean) =>
    Promise.all(
      tasks
        .filter(({ NodeID }) => (NodeID === ownId) === isOwn)
        .map((task) => cluster.execIn(task, 'rm /hold')),
    );
  /** Sends requests until one waits in each task. */
  const hold = async (method: string) => {
    const replies: Promise<string>[] = [];
    const isWaiting = async (task: TaskView) =>
      (await cluster.execIn(task, 'cat /hold')).stdout.includes(method);
    await until(`a ${method} request in each task`, async () => {
      replies.push(visit(method));
      return (await Promise.all(tasks.map(isWaiting))).every(Boolean);
    });
    return replies;
  };
  const distinct = async (replies: Promise<string>[]) =>
    [...new Set(await Promise.all(replies))].sort();

  for (const [fault, repair] of [
    ['freeze', 'thaw'],
    ['partition', 'heal'],
  ] as const) {
    for (const node of ['h1', 'h2'])
      await until(`a response of ${node}`, async () => (await visit()) === `200 ${node}`);
    await Promise.all(tasks.map((task) => cluster.execIn(task, 'touch /hold')));
    const gets = await hold('GET');
    // TCP keepalive ends the connections to a disconnected host after a few seconds.
    const posts = fault === 'freeze' ? await hold('POST') : undefined;
    await release(true);
    await onWorker(fault);
    t.deepEqual(await distinct(gets), ['200 h1'], fault);
    await onWorker(repair);
    await release(false);
    if (posts) t.deepEqual(await distinct(posts), ['200 h1', '200 h2']);
  }
});
