import { writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { TEST_CACHE } from '../../support/programs.ts';
import { type Host, type TestCluster, until } from './cluster.ts';

/**
 * Path of the dockerd that `test/support/docker-daemon.sh` installs. Set `SHOAL_TEST_DOCKERD` to use another version.
 */
const DOCKERD = process.env.SHOAL_TEST_DOCKERD ?? `${TEST_CACHE}/dockerd/dockerd`;

/**
 * Starts dockerd next to Shoal on a cluster host. It is stopped and removed with that host. Returns a Host with
 * Docker's socket. `overrides` are settings of daemon.json.
 */
export async function startDocker(
  cluster: TestCluster,
  host: Host,
  overrides: object = {},
  program = DOCKERD,
): Promise<Host> {
  const folder = dirname(host.socket);
  const socket = `${folder}/docker.sock`;
  const settings = {
    'data-root': `${folder}/docker`,
    'exec-root': '/run/docker',
    pidfile: '/run/dockerd.pid',
    hosts: [`unix://${socket}`],
    'cgroup-parent': `/shoal-${cluster.name}/${host.name}/docker`,
    'storage-driver': 'overlay2',
    ...overrides,
  };
  writeFileSync(`${folder}/docker.json`, JSON.stringify(settings));
  // Use a dead proxy so that registry requests fail immediately instead of waiting for a DNS timeout.
  const command = `export HTTPS_PROXY=http://127.0.0.1:9; exec ${program} --config-file ${folder}/docker.json >${folder}/dockerd.log 2>&1 </dev/null`;
  await cluster.exec(host, 'setsid', '-f', 'sh', '-c', command);
  const docker = { ...host, socket };
  await until('Docker to answer', async () => (await cluster.docker(docker, 'version')).code === 0);
  await cluster.loadImage(docker);
  return docker;
}
