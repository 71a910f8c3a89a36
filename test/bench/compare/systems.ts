import { execFileSync, spawnSync } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { DOCKERD, hasReferenceVersion } from '../../differential/support/reference.ts';
import { IMAGE, TestCluster } from '../../e2e/support/cluster.ts';
import { Session } from './session.ts';

const ROOT = fileURLToPath(new URL('../../..', import.meta.url));
/** Starts either engine on a host, with a proxy and a resolver that do not respond. */
const LAUNCHER = `${ROOT}test/differential/support/host`;
/** Swarm's nodes receive a new period with their next heartbeat, which is due within about 5 s. */
const HEARTBEAT_CHANGE_MS = 10_000;

/** A cluster system that is measured. */
export type System = Readonly<{
  name: string;
  cluster: TestCluster;
  /** Replaces the default heartbeat period. Such a system runs only the failure scenarios. */
  heartbeat?: string;
}>;

const clusterOf = (checkout: string, dockerd = ''): TestCluster =>
  new TestCluster('b-cmp', { ENGINE_CHECKOUT: checkout, ENGINE_DOCKERD: dockerd });

export const THIS_CHECKOUT: System = { name: 'this checkout', cluster: clusterOf(ROOT) };

/** Returns the systems that a command-line argument selects: `swarm`, or a commit of this repository. */
export function systemsOf(argument: string): System[] {
  if (argument === 'swarm') {
    if (!hasReferenceVersion()) throw new Error(`${DOCKERD} is not version 28.5`);
    const cluster = clusterOf(ROOT, DOCKERD);
    return [
      { name: 'Swarm 28.5', cluster },
      { name: 'Swarm 28.5, 1 s heartbeat', cluster, heartbeat: '1s' },
    ];
  }
  const args = ['rev-parse', '--verify', '--quiet', '--short=8', `${argument}^{commit}`];
  const name = spawnSync('git', args, { cwd: ROOT, encoding: 'utf8' }).stdout.trim();
  if (name === '') throw new Error(`${argument} is not a commit of this repository`);
  execFileSync('bash', ['test/support/released-version.sh', name], { cwd: ROOT, stdio: 'inherit' });
  return [{ name, cluster: clusterOf(`${ROOT}.cache/versions/${name}`) }];
}

/** Replaces the running cluster with a new cluster of three managers. */
export async function start({ cluster, heartbeat }: System): Promise<Session> {
  await cluster.down();
  await cluster.up(3, 3, '--root', LAUNCHER);
  const manager = cluster.host(1);
  await cluster.ready(manager, 3);
  if (heartbeat !== undefined) {
    await cluster.ok(manager, 'swarm update --dispatcher-heartbeat', heartbeat);
    await sleep(HEARTBEAT_CHANGE_MS);
  }
  const image = await cluster.ok(manager, 'image inspect --format {{.Id}}', IMAGE);
  return new Session(cluster, LAUNCHER, image);
}
