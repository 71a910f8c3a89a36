// Three managers of a released version become this one, host by host, under requests; and one goes back.
import { existsSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { askHosts } from './support/ask-hosts.ts';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';

const ROOT = fileURLToPath(new URL('../../', import.meta.url));
/** Made by test/support/released-version.sh. */
const RELEASED = `${ROOT}.cache/versions/faa161a`;
const isThere = existsSync(`${RELEASED}/.complete`);
const cluster = new TestCluster('e2e-upg');
test.after.always(() => cluster.down());

(isThere ? test : test.skip)(
  `a cluster of faa161a becomes this version without a lost request${isThere ? '' : ': its commit is not in this clone'}`,
  async (t) => {
    await cluster.up(3, 3, '--root', RELEASED);
    const [h1, h2, h3] = [cluster.host(1), cluster.host(2), cluster.host(3)];
    // A daemon that takes long to start, on a busy machine, is no host that is lost.
    await cluster.ok(h1, 'swarm update --dispatcher-heartbeat 5m');
    await cluster.ok(h1, 'secret create key /etc/hostname');
    await cluster.ok(h1, 'network create -d overlay inner');
    const mounts = '--mount type=volume,src=data,dst=/data --secret key --network inner';
    await cluster.create(h1, 'web', `-d --replicas 6 --publish 8090:80 ${mounts}`);
    await cluster.running(h1, 'web', 6);
    const containersOf = async (host: Host) => (await cluster.ok(host, 'ps -q')).split('\n').sort();
    for (const host of cluster.hosts) {
      const [id] = await containersOf(host);
      await cluster.ok(host, `exec ${id} sh -c`, 'echo old >/data/kept');
      await until(`${host.name} to answer`, () =>
        cluster.fetchFrom(h1, `http://${host.address}:8090${PAGE}`),
      );
    }

    const restart = async (host: Host, root: string) => {
      const startedMs = Date.now();
      await cluster.local('restart', '--host', host.name, '--root', root);
      await cluster.ready(host, 3);
      t.log(`${host.name}: ${Date.now() - startedMs} ms`);
    };
    const underRequests = async (work: () => Promise<unknown>) => {
      const end = await askHosts(cluster, h1, cluster.hosts, `8090${PAGE}`);
      await work();
      const { asked, failed } = await end();
      t.log(`asked ${asked} times`);
      t.deepEqual(failed, []);
    };
    const before = await Promise.all([h1, h2].map(containersOf));
    await underRequests(async () => {
      await restart(h1, ROOT);
      await restart(h2, ROOT);
    });
    t.deepEqual(await Promise.all([h1, h2].map(containersOf)), before, 'containers run on');

    // The released version ends its tasks by itself; what follows is this one's part.
    await cluster.ok(h1, 'node update --availability drain h3');
    await until('h3 to be drained', async () => (await containersOf(h3)).join() === '');
    await cluster.running(h1, 'web', 6);
    await underRequests(async () => {
      await restart(h3, ROOT);
      await cluster.ok(h1, 'node update --availability active h3');
      await cluster.ok(h1, 'service update -d --force --update-order start-first web');
      await until('the update to be completed', async () => {
        const state = await cluster.ok(h1, 'service inspect web -f {{.UpdateStatus.State}}');
        return state === 'completed';
      });
    });

    for (const host of cluster.hosts) {
      const kept = await cluster.ok(host, 'run --rm -v data:/data', IMAGE, 'cat', '/data/kept');
      t.is(kept, 'old', 'the image and the volume of before');
    }
    t.regex(await cluster.ok(h3, 'secret ls'), /key/);

    // What this version wrote is what the released one reads, as long as nothing new is in it.
    await restart(h3, RELEASED);
    await cluster.writeConfig(h3, 'by-the-released');
    await until('h1 to have it', async () =>
      (await cluster.ok(h1, 'config ls')).includes('by-the-released'),
    );
  },
);
