// Keeps a move, a replacement and the copy of `--keep-data` in progress while their cluster is upgraded.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { promisify } from 'node:util';
import type { ExecutionContext } from 'ava';
import { IMAGE, type TestCluster, until } from './cluster.ts';

/** Appends a row at its start and at its exit. It delays its stop until the file /tmp/exit exists. */
const PROGRAM = `serve & trap 'touch /tmp/stopping' TERM; echo start >>/data/rows; until [ -e /tmp/exit ]; do sleep 0.5; done; echo exit >>/data/rows`;
const CARRIED = 'start exit start';
const EXPECTED = { moved_db: CARRIED, renamed_db: CARRIED, emptied_db: 'start' };

/** Begins the transfers with the release's client. Returns a function that lets them end, and checks their data. */
export async function beginTransfers(t: ExecutionContext, cluster: TestCluster, released: string) {
  const h1 = cluster.host(1);
  const directory = mkdtempSync(`${tmpdir()}/shoal-upgrade-`);
  t.teardown(() => rmSync(directory, { recursive: true }));
  const deploy = (stack: string, volume: string, ...flags: string[]) => {
    const db = {
      image: IMAGE,
      command: ['sh', '-c', PROGRAM],
      volumes: [`${volume}:/data`],
      stop_grace_period: '30m',
      deploy: { placement: { constraints: ['node.hostname!=h3'] } },
    };
    const file = `${directory}/${stack}.yaml`;
    writeFileSync(file, JSON.stringify({ services: { db }, volumes: { [volume]: {} } }));
    const args = ['-H', `unix://${h1.socket}`, 'stack', 'deploy', '-c', file, ...flags, stack];
    return promisify(execFile)(`${released}/deploy/shoal`, args);
  };
  const post = async (path: string, body: object) => {
    const { status, text } = await cluster.api(h1, 'POST', path, body);
    t.is(status, 200, text);
  };
  await Promise.all(['moved', 'renamed', 'emptied'].map((stack) => deploy(stack, 'data')));
  const tasks = await Promise.all(
    Object.keys(EXPECTED).map((name) => cluster.running(h1, name, 1)),
  );
  const source = (await cluster.nodes(h1)).find(({ ID }) => ID === tasks[0]?.[0]?.NodeID);
  const destination = source?.Description.Hostname === 'h1' ? 'h2' : 'h1';
  await post('/cluster/volume-locations/moved_data', { Action: 'move', Node: destination });
  await post('/cluster/volume-replacements', { Volumes: [{ Volume: 'emptied_data' }] });
  // The client follows the release until the upgrade restarts its daemon, and the release continues without it.
  const client = deploy('renamed', 'other', '--keep-data', '--timeout', '30m');
  client.catch((error) => client.child.killed || t.log(error.message));
  for (const task of tasks.flat())
    await until(
      'a transfer to stop its task',
      async () => (await cluster.execIn(task, 'test -e /tmp/stopping')).code === 0,
    );
  client.child.kill();

  return async () => {
    for (const task of tasks.flat()) await cluster.execIn(task, 'touch /tmp/exit');
    for (const [name, rows] of Object.entries(EXPECTED)) {
      const found = await until(`the new task of ${name}`, async () => {
        const [task] = await cluster.running(h1, name, 1);
        const isNew = task !== undefined && !tasks.flat().some(({ ID }) => ID === task.ID);
        const { stdout = '' } = isNew ? await cluster.execIn(task, 'cat /data/rows') : {};
        return stdout.trim().endsWith('start') && stdout.trim().replaceAll('\n', ' ');
      });
      t.is(found, rows, name);
    }
    t.regex(
      await cluster.ok(h1, 'service ps moved_db -f desired-state=running --format {{.Node}}'),
      new RegExp(destination),
    );
    await until('the release to end', async () =>
      /deployed.*copy renamed_data to renamed_other/.test(
        await cluster.shoal(h1, 'stack', 'history', 'renamed'),
      ),
    );
  };
}
