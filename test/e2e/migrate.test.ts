// Tests migrating a Docker Swarm and standalone Docker containers, on a host that runs both Docker and Shoal.
import { execFile } from 'node:child_process';
import { mkdirSync, writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import test from 'ava';
import { type Host, IMAGE, PAGE, TestCluster, until } from './support/cluster.ts';
import { startDocker } from './support/docker-daemon.ts';

const run = promisify(execFile);
const cluster = new TestCluster('e2e-mig');
const SHOAL = fileURLToPath(new URL('../../deploy/shoal', import.meta.url));
const FOLDER = `${process.env.SHOAL_LOCAL_STATE ?? '/var/lib/shoal-local'}/${cluster.name}`;
let here: Host;
let docker: Host;

const shoal = async (...args: string[]) =>
  (await run(SHOAL, ['--host', `unix://${here.socket}`, ...args])).stdout;
const migrate = (...args: string[]) =>
  shoal('migrate', '--from', `unix://${docker.socket}`, ...args);
test.before(async () => {
  mkdirSync(FOLDER, { recursive: true });
  writeFileSync(`${FOLDER}/shoald.args`, '--raft-port\n7948\n');
  here = await cluster.alone('h1');
  docker = await startDocker(cluster, here);
});
test.after.always(() => cluster.down());

test.serial(
  'the containers of one host migrate with their volumes, and can be rolled back',
  async (t) => {
    await cluster.ok(docker, 'network create shop');
    await cluster.ok(
      docker,
      'run -d --name db --network shop --restart always --stop-timeout 1 -v data:/data -p 8081:80 --pull never',
      IMAGE,
    );
    await cluster.ok(docker, 'exec db sh -c', 'echo kept >/data/file; chown 1000:1000 /data/file');
    const plan = await migrate('--no-stop-old', '--plan');
    t.regex(plan, /network +shop +migrate +gets a different subnet/);
    t.regex(plan, /volume +data +deferred +in use by container db: omit --no-stop-old/);

    await migrate('--yes');
    t.is(await cluster.ok(docker, 'inspect -f {{.HostConfig.RestartPolicy.Name}} db'), 'no');
    const read = ['exec db', 'stat', '-c', '%u %n', '/data/file'] as const;
    t.is(await cluster.ok(here, ...read), '1000 /data/file');
    t.is(await cluster.ok(here, 'exec db cat /data/file'), 'kept');
    t.is(await cluster.ok(docker, 'ps -q'), '');
    t.regex((await cluster.fetchFrom(here, `http://${here.address}:8081${PAGE}`)) ?? '', /^Hello/);
    t.notRegex(await migrate('--stop-old', '--plan'), /^\S+ +\S+ +migrate\b/m);

    await migrate('--rollback', '--yes');
    t.is(await cluster.ok(docker, 'inspect -f {{.HostConfig.RestartPolicy.Name}} db'), 'always');
    t.is(await cluster.ok(here, 'ps -aq'), '');
    await cluster.ok(docker, 'exec db sh -c', 'echo newer >/data/file');
    await migrate('--stop-old', '--yes');
    t.is(await cluster.ok(here, 'exec db cat /data/file'), 'newer');
    await cluster.ok(here, 'rm -f db');
  },
);

test.serial('a copy is replaced only if it was not modified in Shoal', async (t) => {
  // Like a database, the original writes while it stops. Only the original has the file /original.
  const script =
    'trap "[ -e /original ] && sleep 1 && date >>/data/stops; exit" TERM; sleep 999 & wait';
  await cluster.ok(docker, 'run -d --name rows -v rows:/data', IMAGE, 'sh', '-c', script);
  await cluster.ok(docker, 'exec rows touch /original');
  const move = () => migrate('--service', 'rows', '--stop-old', '--yes');
  const rollBack = () => migrate('--service', 'rows', '--rollback', '--yes');
  await move();
  await rollBack();
  t.regex(await move(), /replaces an earlier copy/);

  await cluster.ok(
    here,
    'exec rows sh -c',
    'echo kept >/data/new; touch -t 200001010000 /data/new /data',
  );
  await rollBack();
  await t.throwsAsync(move, { message: /volume rows: .*modified.*"shoal volume rm rows"/ });
  t.is(await cluster.ok(here, 'run --rm -v rows:/data', IMAGE, 'cat', '/data/new'), 'kept');
  t.is(await cluster.ok(docker, 'inspect -f {{.State.Status}} rows'), 'running');

  await shoal('volume', 'rm', 'rows');
  await move();
  t.is(await cluster.ok(here, 'exec rows ls /data'), 'stops');
  for (const host of [here, docker]) {
    await cluster.ok(host, 'rm -f rows');
    await cluster.ok(host, 'volume rm rows');
  }
});

test.serial('a volume on a device has one writer, whatever the restart policies', async (t) => {
  mkdirSync(`${FOLDER}/device`);
  await cluster.ok(docker, `volume create -o type=none -o o=bind -o device=${FOLDER}/device disk`);
  for (const name of ['first', 'second'])
    await cluster.ok(
      docker,
      `run -d --name ${name} --restart always --stop-timeout 0 -v disk:/data`,
      IMAGE,
    );
  await cluster.ok(docker, 'stop second');
  const first = ['--service', 'first', '--yes'];
  const both = [...first, '--service', 'second'];
  const states = (host: Host) =>
    cluster.ok(
      host,
      'inspect -f {{.State.Running}},{{.HostConfig.RestartPolicy.Name}} first second',
    );
  t.regex(await migrate(...first), /deferred +container second can write to host path/);
  await migrate(...both);
  t.is(await states(docker), 'false,no\nfalse,no');
  t.is(await states(here), 'true,always\nfalse,always');
  await migrate(...both, '--rollback');
  t.is(await states(docker), 'true,always\nfalse,always');
  t.is(await cluster.ok(here, 'ps -aq'), '');
  await cluster.ok(docker, 'rm -f first second');
  for (const host of [here, docker]) await cluster.ok(host, 'volume rm disk');
});

test.serial('a stopped container migrates with its flags', async (t) => {
  const flags =
    '--init --memory 64m --cpus 0.5 --cap-add NET_ADMIN --cap-drop CHOWN --ulimit nofile=100 --tmpfs /scratch --log-opt max-size=1m --health-cmd true --add-host a:192.0.2.1 --hostname store --user 1000 --workdir /tmp --env A=b --label c=d --restart on-failure:3 --sysctl net.ipv4.ip_unprivileged_port_start=0 --shm-size 32m --security-opt no-new-privileges --stop-timeout 3 -v /anonymous -p 8082:80 --pull never';
  await cluster.ok(docker, `create --name flags ${flags}`, IMAGE, 'sleep', '99');
  await migrate('--service', 'flags', '--yes');
  const shown = [
    ...['.Config.Hostname', '.Config.User', '.Config.WorkingDir', '.Config.Cmd'],
    ...['.Config.Labels.c', '.Config.StopTimeout', '.Config.Healthcheck.Test'],
    ...['.HostConfig.Init', '.HostConfig.Memory', '.HostConfig.NanoCpus', '.HostConfig.CapAdd'],
    ...['.HostConfig.CapDrop', '.HostConfig.Tmpfs', '.HostConfig.LogConfig', '.HostConfig.ShmSize'],
    ...['.HostConfig.ExtraHosts', '.HostConfig.RestartPolicy', '.HostConfig.Sysctls'],
    ...['.HostConfig.SecurityOpt', '.HostConfig.PortBindings', '.State.Status'],
  ];
  const format = shown.map((field) => `${field}={{json ${field}}}`).join('\n');
  const [old, moved] = await Promise.all(
    [docker, here].map((host) => cluster.ok(host, 'inspect flags --format', format)),
  );
  t.deepEqual(moved?.split('\n'), old?.split('\n'));
  await cluster.ok(here, 'start flags');
  t.regex(await cluster.ok(here, 'exec flags cat /proc/mounts'), / \/anonymous /);
  await cluster.ok(here, 'rm -f flags');
});

test.serial(
  'migrated containers keep their anonymous and inherited volumes, links and command',
  async (t) => {
    const start = (name: string, flags: string, script: string) =>
      cluster.ok(docker, `run -d --name ${name} --pull never ${flags}`, IMAGE, 'sh', '-c', script);
    // The handler needs two seconds, so it only finishes with the container's own signal and timeout.
    const stopsSlowly = 'trap "sleep 2; echo clean >/a/stop; exit" USR1; sleep 999 & wait';
    const volumes = '--mount dst=/a -v /b/ --mount dst=/c/,volume-label=k=v';
    await start('owner', `${volumes} --stop-signal USR1 --stop-timeout 90`, stopsSlowly);
    const quick = '--stop-timeout 0 --entrypoint=';
    const flags = '--volumes-from owner:ro --link owner:store --mac-address 02:00:00:00:00:07';
    await start('reader', `${quick} ${flags}`, 'sleep 999');
    await start('sidecar', `${quick} --network container:owner --pid container:owner`, 'sleep 999');
    const fill =
      'echo a >/a/f; echo b >/b/f; echo c >/c/f; ln /a/f /a/hard; ln -s f /a/soft; mkfifo /a/pipe; chmod 4750 /a/f; chown 7:8 /b; chmod 700 /b';
    await cluster.ok(docker, 'exec owner sh -c', fill);
    const look = 'cat /a/f /b/f /c/f; stat -c "%n %a %u:%g %h" /a/f /a/pipe /b; hostname';
    const before = await cluster.ok(docker, 'exec reader sh -c', look);

    const chosen = ['owner', 'reader', 'sidecar'].flatMap((name) => ['--service', name]);
    await migrate(...chosen, '--stop-old', '--yes');
    t.is(await cluster.ok(here, 'exec reader sh -c', look), before);
    t.is(await cluster.ok(here, 'exec reader cat /a/stop'), 'clean');
    t.not((await cluster.docker(here, 'exec reader touch /a/new')).code, 0);
    await cluster.ok(here, 'exec reader ping -c 1 store');
    t.regex(await cluster.ok(here, 'exec sidecar ps'), /USR1/);
    for (const host of [here, docker]) await cluster.ok(host, 'rm -fv sidecar reader owner');
  },
);

test.serial(
  'a container stays in Docker if its image name refers to a different image in Shoal',
  async (t) => {
    await cluster.ok(here, `tag ${IMAGE} taken:1`);
    await cluster.ok(docker, 'run -d --name other', IMAGE);
    await cluster.ok(docker, 'exec other touch /changed');
    await cluster.ok(docker, 'commit other taken:1');
    await cluster.ok(docker, 'rm -fv other');
    await cluster.ok(docker, 'run -d --name other --stop-timeout 0 -v /data taken:1');
    await t.throwsAsync(migrate('--service', 'other', '--stop-old', '--yes'), {
      message: /differs from the original in the image/,
    });
    t.is(await cluster.ok(docker, 'inspect -f {{.State.Status}} other'), 'running');
    t.is(await cluster.ok(here, 'ps -aq'), '');
    await cluster.ok(docker, 'rm -fv other');
    await cluster.ok(docker, 'rmi taken:1');
  },
);

test.serial(
  'a Swarm migrates with all the dependencies of its services, and can be rolled back',
  async (t) => {
    await cluster.ok(docker, `swarm init --advertise-addr ${here.address}`);
    await shoal(
      ...['swarm', 'init', '--advertise-addr', here.address],
      ...['--listen-addr', '0.0.0.0:3377', '--data-path-port', '4790'],
    );
    const key = `${FOLDER}/key`;
    writeFileSync(key, Buffer.from([0, 1, 2, 255, 10]));
    await cluster.ok(docker, 'secret create key', key);
    await cluster.ok(docker, 'config create page /etc/hostname');
    await cluster.ok(docker, 'network create -d overlay --attachable front');
    await cluster.ok(docker, `node update --label-add disk=ssd ${here.name}`);
    await cluster.ok(
      docker,
      'service create -d --no-resolve-image --stop-signal KILL --name web --publish mode=host,published=8080,target=80 --network front --secret key --config page --constraint node.labels.disk==ssd --env A=b --limit-memory 64m --reserve-cpu 0.01 --cap-add NET_ADMIN --ulimit nofile=100 --host a:192.0.2.1 --dns-search example.test --update-delay 1s --rollback-order start-first --restart-max-attempts 3 --stop-grace-period 2s --log-driver json-file --log-opt max-size=1m --mount type=tmpfs,target=/scratch,tmpfs-size=1m --mount type=volume,source=files,target=/files',
      IMAGE,
    );
    const answer = () => cluster.fetchFrom(here, `http://${here.address}:8080${PAGE}`);
    await until('the old service to answer', answer);
    const [old] = await cluster.running(docker, 'web', 1);
    const container = old?.Status.ContainerStatus?.ContainerID ?? '';
    await cluster.ok(docker, `exec ${container} sh -c`, 'echo kept >/files/file');

    t.regex(
      await migrate('--no-stop-old', '--plan'),
      /service +web +deferred +uses port 8080\/tcp in Docker/,
    );
    await migrate('--service', 'web', '--stop-old', '--yes');
    const [task] = await cluster.running(here, 'web', 1);
    t.truthy(task);
    const bytesOf = async (path: string) => {
      const id = task?.Status.ContainerStatus?.ContainerID ?? '';
      const text = await cluster.ok(here, `exec ${id} od -An -tu1 ${path}`);
      return text.trim().split(/\s+/).map(Number);
    };
    t.deepEqual(await bytesOf('/run/secrets/key'), [0, 1, 2, 255, 10]);
    t.deepEqual(await bytesOf('/files/file'), [...Buffer.from('kept\n')]);
    t.regex(await until('the new service to answer', answer), /^Hello/);
    t.is(await cluster.ok(docker, 'service ls --format {{.Name}}={{.Replicas}}'), 'web=0/0');
    t.is(await cluster.ok(docker, 'images -q shoal-migrate'), '');

    await migrate('--yes');
    t.notRegex(await migrate('--plan'), /^\S+ +\S+ +migrate\b/m);
    await migrate('--rollback', '--yes');
    await cluster.running(docker, 'web', 1);
    t.is(await cluster.ok(here, 'service ls -q'), '');
    t.regex(await until('the old service to answer again', answer), /^Hello/);
  },
);

test.serial('a three-host Swarm migrates, including a volume on a worker', async (t) => {
  const join = async (host: Host, manager: Host, port: number) => {
    const token = await cluster.ok(manager, 'swarm join-token -q worker');
    await cluster.ok(
      host,
      `swarm join --token ${token} --listen-addr ${host.address}:${port} ${manager.address}:${port}`,
    );
  };
  const addWorker = async (name: string) => {
    const ours = await cluster.add(name);
    const theirs = await startDocker(cluster, ours);
    await join(ours, here, 3377);
    return { ours, theirs };
  };
  const second = await addWorker('h2');
  const { ours, theirs } = await addWorker('h3');
  await cluster.ready(here, 3);
  const flags = '-d --no-resolve-image --stop-signal KILL';

  // Docker still has one node. Without a constraint, Shoal could choose a node that has no copy.
  await cluster.create(docker, 'near', `${flags} --mount src=near,dst=/near`);
  const near = async (host: Host) =>
    (await cluster.running(host, 'near', 1))[0]?.Status.ContainerStatus?.ContainerID;
  await cluster.ok(docker, `exec ${await near(docker)} sh -c`, 'echo kept >/near/file');
  t.regex(await migrate('--service', 'near', '--stop-old', '--yes'), /pin the service to h1/);
  t.is(await cluster.ok(here, `exec ${await near(here)} cat /near/file`), 'kept');

  for (const host of [second.theirs, theirs]) await join(host, docker, 2377);
  await cluster.create(
    docker,
    'all',
    `${flags} --mode global -p mode=host,published=8083,target=80`,
  );
  await cluster.create(
    docker,
    'store',
    `${flags} --constraint node.hostname==h3 --mount src=far,dst=/far`,
  );
  const container = async (manager: Host) =>
    (await cluster.running(manager, 'store', 1))[0]?.Status.ContainerStatus?.ContainerID;
  await cluster.running(docker, 'all', 3);
  await cluster.ok(theirs, `exec ${await container(docker)} sh -c`, 'echo kept >/far/file');

  const chosen = ['--service', 'all', '--service', 'store', '--yes'];
  t.regex(await migrate(...chosen, '--stop-old'), /run this command on h3 to copy its volumes/);
  await until(
    'the old tasks to have ended',
    async () => (await cluster.ok(theirs, 'ps -q')) === '',
  );
  await t.throwsAsync(migrate(...chosen, '--volumes-copied'), { message: /cannot start store/ });
  await cluster.shoal(ours, 'migrate', '--from', `unix://${theirs.socket}`, '--yes');
  await migrate(...chosen, '--volumes-copied');
  await cluster.running(here, 'all', 3);
  t.is(await cluster.ok(ours, `exec ${await container(here)} cat /far/file`), 'kept');
  await until('the new service to answer', () =>
    cluster.fetchFrom(here, `http://${ours.address}:8083${PAGE}`),
  );

  const store = ['--service', 'store', '--yes'];
  await migrate(...store, '--rollback');
  await cluster.ok(theirs, `exec ${await container(docker)} sh -c`, 'echo newer >/far/file');
  await migrate(...store, '--stop-old');
  for (const host of [ours, theirs]) {
    await until(
      'the containers to be removed',
      async () => (await cluster.ok(host, 'ps -aq --filter volume=far')) === '',
    );
  }
  await t.throwsAsync(migrate(...store, '--volumes-copied'), { message: /cannot start store/ });
  const onWorker = (...args: string[]) => run(SHOAL, ['--host', `unix://${ours.socket}`, ...args]);
  const copy = () => onWorker('migrate', '--from', `unix://${theirs.socket}`, '--yes');
  await t.throwsAsync(copy, { message: /volume far: changed in Docker since it was copied/ });
  await onWorker('volume', 'rm', 'far');
  await copy();
  await migrate(...store, '--volumes-copied');
  t.is(await cluster.ok(ours, `exec ${await container(here)} cat /far/file`), 'newer');
});
