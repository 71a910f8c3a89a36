import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { type Host, type TestCluster, until } from './cluster.ts';

/** Put there by `test/support/docker-daemon.sh`. `SHOAL_TEST_DOCKERD` names another version. */
const DOCKERD =
  process.env.SHOAL_TEST_DOCKERD ??
  `${process.env.SHOAL_TEST_CACHE ?? '/var/cache/shoal'}/dockerd/dockerd`;

/** Starts Docker beside Shoal on a host of a cluster; it ends and goes with that host. Gives the host by Docker's socket. */
export async function startDocker(cluster: TestCluster, host: Host): Promise<Host> {
  const folder = dirname(host.socket);
  const socket = `${folder}/docker.sock`;
  const settings = {
    'data-root': `${folder}/docker`,
    'exec-root': '/run/docker',
    pidfile: '/run/dockerd.pid',
    hosts: [`unix://${socket}`],
    'cgroup-parent': `/shoal-${cluster.name}/${host.name}/docker`,
    'storage-driver': 'overlay2',
  };
  writeFileSync(`${folder}/docker.json`, JSON.stringify(settings));
  // No registry is asked: it would take the time of a name that nobody finds.
  const command = `export HTTPS_PROXY=http://127.0.0.1:9; exec ${DOCKERD} --config-file ${folder}/docker.json >${folder}/dockerd.log 2>&1 </dev/null`;
  await cluster.exec(host, 'setsid', '-f', 'sh', '-c', command);
  const docker = { ...host, socket };
  await until('Docker to answer', async () => (await cluster.docker(docker, 'version')).code === 0);
  await cluster.loadImage(docker);
  return docker;
}
