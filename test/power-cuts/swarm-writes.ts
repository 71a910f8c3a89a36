import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import { hasField, isGone, type Write, type WriteContext } from './write.ts';

const CREATE_SERVICE = 'service create -d --no-resolve-image --stop-grace-period 0s';

export const SWARM_WRITES: Readonly<Record<string, Write>> = {
  async 'swarm-init'({ host, docker }) {
    if ((await host.swarmState()) !== 'inactive') await docker('swarm leave --force');
    await host.syncDisk();
    const [token] = /SWMTKN-\S+/.exec(await docker('swarm init')) ?? [];
    return async () => assert.equal(await docker('swarm join-token -q worker'), token);
  },
  'swarm-leave': inSwarm(async ({ host, docker }) => {
    await host.syncDisk();
    await docker('swarm leave --force');
    return async () => assert.equal(await host.swarmState(), 'inactive');
  }),
  'token-rotate': inSwarm(async ({ docker }) => {
    const token = await docker('swarm join-token -q --rotate worker');
    return async () => assert.equal(await docker('swarm join-token -q worker'), token);
  }),
  autolock: inSwarm(async ({ host, docker }) => {
    const [key = ''] = /SWMKEY-\S+/.exec(await docker('swarm update --autolock')) ?? [];
    return async () => {
      assert.equal(await host.swarmState(), 'locked');
      await host.unlock(key);
      assert.equal(await docker('swarm unlock-key -q'), key);
      await docker('swarm leave --force');
    };
  }),
  'node-update': inSwarm(async ({ docker, name }) => {
    const node = await docker('node ls -q');
    // The node's own status reports can overtake an update.
    await until('the update', () => docker(`node update --label-add key=${name} ${node}`), 60_000);
    return async () =>
      assert.equal(await docker('node inspect self -f {{.Spec.Labels.key}}'), name);
  }),
  'service-create': inSwarm(async (context) => {
    await context.docker(`${CREATE_SERVICE} --name ${context.name} --label key=value ${IMAGE}`);
    return hasField(context, 'service', '.Spec.Labels.key', 'value');
  }),
  /** The files of a task's container are not synced. The task must be replaced, and never started again. */
  'task-start': inSwarm(async ({ docker, name }) => {
    await docker(`${CREATE_SERVICE} --name ${name} --restart-delay 0s ${IMAGE}`);
    const containers = `ps -q --filter label=com.docker.swarm.service.name=${name}`;
    const first = await untilOutput(docker, containers);
    return async () => {
      const running = await untilOutput(docker, containers);
      assert.notEqual(running, first);
      assert.equal(await docker(`inspect -f {{.State.ExitCode}} ${first}`), '137');
      await docker(`service rm ${name}`);
      await until('the removal', async () => (await docker(`${containers} -a`)) === '', 60_000);
    };
  }),
  'job-exit': inSwarm(async ({ docker, name }) => {
    const job = `${CREATE_SERVICE} --name ${name} --mode replicated-job --restart-condition none`;
    await docker(`${job} ${IMAGE} sh -c`, 'exit 7');
    const exited = `ps -aq --filter label=com.docker.swarm.service.name=${name} --filter status=exited`;
    const id = await untilOutput(docker, exited);
    return async () => {
      assert.equal(await docker(`inspect -f {{.State.ExitCode}} ${id}`), '7');
      await docker(`service rm ${name}`);
    };
  }),
  'service-update': inSwarm(async (context) => {
    await context.docker(`${CREATE_SERVICE} --name ${context.name} --replicas 0 ${IMAGE}`);
    await context.docker(
      `service update -d --no-resolve-image --label-add key=new ${context.name}`,
    );
    return hasField(context, 'service', '.Spec.Labels.key', 'new');
  }),
  'service-rm': inSwarm(async (context) => {
    await context.docker(`${CREATE_SERVICE} --name ${context.name} --replicas 0 ${IMAGE}`);
    await context.docker(`service rm ${context.name}`);
    return isGone(context, 'service');
  }),
  'secret-create': inSwarm((context) => createData(context, 'secret')),
  'config-create': inSwarm((context) => createData(context, 'config')),
  'secret-rm': inSwarm(async (context) => {
    await context.docker(`secret create ${context.name} ${context.file}`);
    await context.docker(`secret rm ${context.name}`);
    return isGone(context, 'secret');
  }),
  'overlay-create': inSwarm(async (context) => {
    await context.docker(`network create -d overlay --label key=value ${context.name}`);
    return hasField(context, 'network', '.Labels.key', 'value');
  }),
};

function inSwarm(write: Write): Write {
  return async (context) => {
    if ((await context.host.swarmState()) === 'inactive') await context.docker('swarm init');
    return write(context);
  };
}

/** Creates a secret or a config. The check reads its content in a task. */
async function createData({ docker, name, file }: WriteContext, type: string) {
  await docker(`${type} create ${name} ${file}`);
  return async () => {
    await docker(
      `${CREATE_SERVICE} --name ${name} --${type} source=${name},target=/value ${IMAGE}`,
    );
    const find = async () => (await docker(`ps -q -f name=${name}.1`)) || undefined;
    const container = await until(`the task of ${name}`, find, 60_000);
    assert.equal(await docker(`exec ${container} cat /value`), readFileSync(file, 'utf8'));
    await docker(`service rm ${name}`);
    await docker(`${type} rm ${name}`);
  };
}

/** Repeats a command until it prints something, and returns that output. */
function untilOutput(docker: WriteContext['docker'], command: string): Promise<string> {
  return until(`output of "${command}"`, async () => (await docker(command)) || undefined, 60_000);
}
