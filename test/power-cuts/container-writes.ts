import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import { assertFiles, CHECKSUM, hasField, isGone, type Write, type WriteContext } from './write.ts';

/** Writes of containers, volumes and the networks of a host. */
export const CONTAINER_WRITES: Readonly<Record<string, Write>> = {
  async create({ docker, name }) {
    await docker(
      `create --name ${name} --hostname ${name} --network none ${IMAGE} cat /etc/hostname /etc/hosts`,
    );
    return async () => {
      assert.match(await docker(`start -a ${name}`), new RegExp(`^${name}\n.*localhost`, 's'));
      await docker(`rm ${name}`);
    };
  },
  async 'run-restart'({ docker, name }) {
    await docker(`run -d --name ${name} --restart always ${IMAGE}`);
    return async () => {
      assert.notEqual(await docker(`inspect -f {{.State.Status}} ${name}`), 'created');
      const isRunning = async () =>
        (await docker(`inspect -f {{.State.Status}} ${name}`)) === 'running';
      await until(`${name} to restart`, isRunning, 60_000);
      await docker(`rm -f ${name}`);
    };
  },
  async 'run-rm'(context) {
    await context.docker(`run -d --rm --name ${context.name} ${IMAGE}`);
    return isGone(context, 'container');
  },
  async exit(context) {
    await assert.rejects(context.docker(`run --name ${context.name} ${IMAGE} sh -c`, 'exit 7'), {
      code: 7,
    });
    return hasField(context, 'container', '.State.ExitCode', '7');
  },
  async stop(context) {
    await context.docker(`run -d --name ${context.name} --restart unless-stopped ${IMAGE}`);
    await context.docker(`stop -t 0 ${context.name}`);
    return hasField(context, 'container', '.State.Status', 'exited');
  },
  async rename(context) {
    await context.docker(`create --name ${context.name}-old ${IMAGE}`);
    await context.docker(`rename ${context.name}-old ${context.name}`);
    return hasField(context, 'container', '.Name', `/${context.name}`);
  },
  async update(context) {
    await context.docker(`create --name ${context.name} ${IMAGE}`);
    await context.docker(`update --cpu-shares 77 ${context.name}`);
    return hasField(context, 'container', '.HostConfig.CpuShares', '77');
  },
  async rm(context) {
    await context.docker(`create --name ${context.name} -v /anonymous ${IMAGE}`);
    const volume = await context.docker(`inspect ${context.name} -f`, '{{(index .Mounts 0).Name}}');
    await context.host.syncDisk();
    await context.docker(`rm -v ${context.name}`);
    return async () => {
      await isGone(context, 'container')();
      await isGone({ ...context, name: volume }, 'volume')();
    };
  },
  'cp-created': (context) => copy(context, 'create'),
  'cp-running': (context) => copy(context, 'run -d'),
  'cp-volume': (context) => copy(context, 'run -d -v /data'),
  'volume-create': (context) => create(context, 'volume'),
  'volume-rm': (context) => remove(context, 'volume'),
  /** A new volume is filled with the files that the image has at its mount point. */
  async 'volume-fill'({ docker, name }) {
    const list = (flags: string) =>
      docker(`run --rm --network none ${flags}${IMAGE} sh -c`, 'cat /www/cgi-bin/* | sha256sum');
    await docker(`create --name ${name} -v ${name}:/www ${IMAGE}`);
    return async () => {
      assert.equal(await list(`-v ${name}:/www:nocopy `), await list(''));
      await docker(`rm ${name}`);
      await docker(`volume rm ${name}`);
    };
  },
  async 'volume-restore'(context) {
    const { host, docker, directory, name } = context;
    execFileSync('tar', ['-cf', 'volume.tar', 'data'], { cwd: directory });
    await host.shoal('backup', 'restore', 'volume', name, `${directory}/volume.tar`);
    return async () => {
      await assertFiles(context, `-v ${name}:/data ${IMAGE}`);
      await docker(`volume rm ${name}`);
    };
  },
  'network-create': (context) => create(context, 'network'),
  'network-rm': (context) => remove(context, 'network'),
  async 'network-connect'(context) {
    const { docker, name } = context;
    await docker(`network create ${name}`);
    await docker(`run -d --name ${name} ${IMAGE}`);
    await docker(`network connect ${name} ${name}`);
    return async () => {
      await hasField(context, 'container', 'len .NetworkSettings.Networks', '2')();
      await docker(`network rm ${name}`);
    };
  },
};

async function create(context: WriteContext, type: string) {
  await context.docker(`${type} create --label key=value ${context.name}`);
  return hasField(context, type, '.Labels.key', 'value');
}

async function remove(context: WriteContext, type: string) {
  await context.docker(`${type} create ${context.name}`);
  await context.host.syncDisk();
  await context.docker(`${type} rm ${context.name}`);
  return isGone(context, type);
}

async function copy({ docker, directory, name, checksum }: WriteContext, command: string) {
  await docker(`${command} --name ${name} --network none ${IMAGE}`);
  await docker(`cp ${directory}/data ${name}:/`);
  return async () => {
    await docker(`start ${name}`);
    assert.equal(await docker(`exec ${name}`, ...CHECKSUM), checksum);
    await docker(`rm -fv ${name}`);
  };
}
