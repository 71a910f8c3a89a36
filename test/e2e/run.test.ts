// Tests a typical developer workflow with `docker run` on a standalone host, which then loses power and joins a
// cluster.
import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { type Host, IMAGE, TestCluster, until } from './support/cluster.ts';
import { transcript } from './support/transcript.ts';

const BUILT = `FROM web AS build
ARG WHO=nobody
WORKDIR /w
COPY src .
RUN <<END
echo "$(cat greeting) $WHO" > all
ls >> all
END
RUN grep -v all all > shown
FROM web
ENV FILE=/shown
COPY --from=build /w/shown /
CMD cat $FILE
`;
const cluster = new TestCluster('e2e-run');
let host: Host;

test.before(async () => {
  host = await cluster.alone('h1');
  await cluster.ok(host, 'tag', IMAGE, 'web');
});
test.after.always(() => cluster.down());

test.serial('a foreground container returns its output and exit code', (t) =>
  transcript(
    t,
    host,
    `
    $ docker run --rm web echo hello
    hello
    $ docker run --rm web sh -c 'exit 7'
    => 7
    $ echo typed | docker run -i --name reader web sh -c 'read line; echo "got $line"; exit 4'
    got typed
    => 4
    $ echo again | docker start -ai reader
    got again
    => 4
    $ docker logs reader
    got typed
    got again
    $ docker run --rm web nosuch
    docker: Error response from daemon: ... exec: "nosuch": executable file not found in $PATH: unknown
    Run 'docker run --help' for more information
    => 127
    $ docker run --rm web /etc
    ... exec: "/etc": permission denied: unknown
    Run 'docker run --help' for more information
    => 126
    $ docker run --rm -t web sh -c 'test -t 1 && echo a terminal'
    a terminal
    $ docker ps -aq | wc -l
    1
    $ docker rm reader
    reader
    `,
  ),
);

test.serial("a signal sent to the client is forwarded to the container's process", async (t) => {
  const script = 'trap "echo bye; exit 9" TERM; echo ready; while :; do sleep 0.1; done';
  const client = execFile('docker', [
    ...['-H', `unix://${host.socket}`, 'run', '--rm', '--name', 'listens', 'web', 'sh', '-c'],
    script,
  ]);
  let said = '';
  const isReady = new Promise<void>((resolve) => {
    client.stdout?.on('data', (data) => {
      said += data;
      resolve();
    });
  });
  await isReady;
  client.kill('SIGTERM');
  const [code] = await once(client, 'close');
  t.deepEqual([code, said], [9, 'ready\nbye\n']);
});

test.serial('containers are stopped, started, renamed, limited and removed as with Docker', (t) =>
  transcript(
    t,
    host,
    `
    $ docker run -d --name one --stop-signal KILL --label team=a -m 32m web sleep 600
    <id>
    $ docker run -d --name one web
    ... Conflict. The container name "/one" is already in use by container "<id>". You have to remove (or rename) that container to be able to reuse that name.
    ...
    => 125
    $ docker rm one
    ... cannot remove container "one": container is running: stop the container before removing or force remove
    => 1
    $ docker pause one; docker ps --format '{{.Names}} {{.Status}}'; docker unpause one
    one
    one Up ... (Paused)
    one
    $ docker rename one two; docker update --restart unless-stopped --memory 64m --memory-swap 64m two
    two
    $ docker inspect -f '{{.Name}} {{.HostConfig.Memory}} {{.HostConfig.RestartPolicy.Name}}' two
    /two 67108864 unless-stopped
    $ docker stop two; docker wait two
    two
    137
    $ docker ps -a --filter status=exited --filter label=team --format '{{.Names}} {{.Status}}'
    two Exited (137) ... ago
    $ docker start two; docker restart two; docker kill two
    two
    two
    two
    $ docker rmi $(docker inspect -f '{{.Image}}' two)
    ... (must be forced) - image is being used by stopped container <id>
    => 1
    $ docker create --name three web; docker container prune -f
    <id>
    Deleted Containers:
    <id>
    <id>
    Total reclaimed space: ...
    `,
  ),
);

test.serial(
  'containers resolve each other by name and are reachable through published ports',
  (t) =>
    transcript(
      t,
      host,
      `
    $ docker network create shop
    <id>
    $ docker run -d --name db --network shop web httpd -f -p 80 -h /etc
    <id>
    $ docker exec db sh -c 'until netstat -ltn | grep -q :80; do usleep 10000; done'
    $ docker run --rm --network shop web wget -qO- http://db/hostname
    <id>
    $ docker run --rm --network container:db web wget -qO- http://localhost/hostname
    <id>
    $ docker run --rm --network container:db web hostname; docker exec db hostname
    <id>
    <id>
    $ docker run -d --name front -p 8080:80 web httpd -f -p 80 -h /etc
    <id>
    $ docker port front
    80/tcp -> 0.0.0.0:8080
    $ docker run --rm -p 8080:80 web true
    ... Bind for 0.0.0.0:8080 failed: port is already allocated
    ...
    => 125
    $ docker run -d --name sidecar --network container:front web httpd -f -p 81
    <id>
    $ docker run -d --name edited web; docker exec edited sh -c 'echo nameserver 192.0.2.53 >/etc/resolv.conf'
    <id>
    $ docker network connect shop front; docker exec front wget -qO- http://db/hostname
    <id>
    $ docker exec sidecar wget -qO- http://db/hostname
    <id>
    $ docker network connect shop edited; docker exec edited cat /etc/resolv.conf
    nameserver 192.0.2.53
    $ docker rm -f sidecar >/dev/null; docker rm -f edited
    edited
    $ docker network rm shop
    ... has active endpoints ...
    => 1
    $ docker rm -f db front; docker network rm shop
    db
    front
    shop
    `,
    ),
);

test.serial('--rm and rm -v remove anonymous volumes and keep named volumes', (t) =>
  transcript(
    t,
    host,
    `
    $ docker run --rm -v /data -v kept:/kept web sh -c 'echo 1 > /kept/file'
    $ docker create --name holder -v /data web; docker rm -v holder
    <id>
    holder
    $ docker volume ls -q
    kept
    $ docker run --rm -v kept:/kept web cat /kept/file
    1
    `,
  ),
);

test.serial(
  'the Testcontainers reaper removes the resources that a test run left behind',
  async (t) => {
    // The image has no client for Unix sockets, so the container runs the test machine's Node from a bind mount.
    const folder = mkdtempSync(join(tmpdir(), 'shoal-e2e-'));
    t.teardown(() => rmSync(folder, { recursive: true }));
    const socket = join(folder, 'docker.sock');
    writeFileSync(socket, '');
    const program = join(import.meta.dirname, '../support/fixtures/reaper.ts');
    const labels = '--label org.testcontainers=true --label org.testcontainers.sessionId';
    await transcript(
      t,
      host,
      `
    $ docker run -d --name ryuk -v /:/machine:ro -v /var/run/docker.sock:/machine${socket} web chroot /machine ${process.execPath} ${program} ${socket} 8080
    <id>
    $ docker network create ${labels}=one tests
    <id>
    $ docker volume create ${labels}=one tests
    tests
    $ docker run -d --name one ${labels}=one --network tests -v tests:/data web
    <id>
    $ docker run -d --name two ${labels}=two web
    <id>
    $ docker exec ryuk sh -c 'until netstat -tln | grep -q :8080; do sleep 0.1; done'
    $ echo 'label=org.testcontainers=true&label=org.testcontainers.sessionId=one' | docker run --rm -i --network container:ryuk web nc 127.0.0.1 8080
    ACK
    removed 1 containers, 1 networks, 1 volumes, 0 images
    $ docker ps --format '{{.Names}}'
    two
    ryuk
    $ docker rm -f two ryuk
    two
    ryuk
    `,
    );
  },
);

test.serial('docker build produces runnable images with the classic builder', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-e2e-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'src'));
  writeFileSync(join(folder, 'src/greeting'), 'hello');
  writeFileSync(join(folder, 'src/secret'), 'x');
  writeFileSync(join(folder, '.dockerignore'), '**/secret\n');
  writeFileSync(join(folder, 'Dockerfile'), BUILT);
  await transcript(
    t,
    host,
    `
    $ export DOCKER_BUILDKIT=0; docker build -t shop --build-arg WHO=joe ${folder} | grep -v Sending
    ...
    Step 1/10 : FROM web AS build
    ---> <id>
    ...
    ---> Running in <id>
    ...
    Successfully built <id>
    Successfully tagged shop:latest
    $ docker run --rm shop
    hello joe
    greeting
    $ export DOCKER_BUILDKIT=0; docker build ${folder} --build-arg WHO=joe 2>&1 | grep -c 'Using cache'
    8
    $ printf 'FROM web\\nRUN echo no; exit 3' | DOCKER_BUILDKIT=0 docker build - 2>&1
    ...
    no
    The command '/bin/sh -c echo no; exit 3' returned a non-zero code: 3
    => 3
    $ printf 'FROM web\\nBLAH' | DOCKER_BUILDKIT=0 docker build - 2>&1
    ...
    Error response from daemon: dockerfile parse error on line 2: unknown instruction: BLAH
    => 1
    `,
  );
  // Ctrl-C must stop the build step as well as the client.
  const args = ['-H', `unix://${host.socket}`, 'build', '-'];
  const client = execFile('docker', args, { env: { ...process.env, DOCKER_BUILDKIT: '0' } });
  client.stdin?.end('FROM web\nRUN echo begun; exec sleep 98765\n');
  let said = '';
  await new Promise<void>((resolve) => {
    client.stdout?.on('data', (data) => {
      said += data;
      if (/^begun$/m.test(said)) resolve();
    });
  });
  const sleeping = () => cluster.exec(host, 'sh', '-c', 'pgrep -f "^sleep 98765" | wc -l');
  await until('the step to sleep', async () => (await sleeping()).stdout.trim() === '1');
  client.kill('SIGINT');
  await until('the end of the step', async () => (await sleeping()).stdout.trim() === '0');
});

test.serial("events report a container's whole lifecycle in order", async (t) => {
  const since = Math.floor(Date.now() / 1000);
  await cluster.ok(host, 'run --rm --name brief web true');
  const actions = await until('the last event', async () => {
    const events = await cluster.ok(
      host,
      `events --since ${since} --until 0s --filter container=brief --format`,
      '{{.Action}}',
    );
    return events.includes('destroy') && events.trim().split('\n');
  });
  t.deepEqual(actions, ['create', 'attach', 'start', 'die', 'destroy']);
});

const STATES = 'ps -a --format {{.Names}}={{.State}}';

test.serial(
  'restart policies are honored after a daemon crash and after a power loss',
  async (t) => {
    for (const [name, policy] of [
      ['always', 'always'],
      ['stopped', 'unless-stopped'],
      ['failing', 'on-failure'],
      ['plain', 'no'],
    ] as const) {
      await cluster.ok(host, `run -d --name ${name} --restart ${policy} web sleep 600`);
    }
    await cluster.ok(host, 'run -d --rm --name brief web sleep 600');
    await cluster.ok(host, 'stop -t 0 stopped');
    await cluster.local('kill', '--host', 'h1', '--only', 'agent');
    const states = (wanted: string) =>
      until(wanted, async () => {
        const lines = (await cluster.ok(host, STATES)).trim().split('\n').sort().join(' ');
        if (lines !== wanted) throw new Error(lines);
        return true;
      });
    await states('always=running brief=running failing=running plain=running stopped=exited');
    await cluster.local('kill', '--host', 'h1');
    await cluster.local('start', '--host', 'h1');
    await t.notThrowsAsync(states('always=running failing=running plain=exited stopped=exited'));
  },
);

test.serial(
  'a host that joins a cluster keeps its containers, and can run new ones alongside tasks',
  async (t) => {
    const before = await cluster.ok(host, 'inspect -f {{.State.Pid}} always');
    await transcript(
      t,
      host,
      `
    $ docker swarm init --advertise-addr $ADDRESS
    Swarm initialized...
    $ docker service create -q --name svc web
    ...
    $ docker run --rm web echo beside a service
    beside a service
    $ docker restart -t 0 $(docker ps -q --filter label=com.docker.swarm.service.name=svc)
    ...
    $ docker swarm leave --force
    Node left the swarm.
    `,
    );
    t.is(await cluster.ok(host, 'inspect -f {{.State.Pid}} always'), before);
    t.regex(await cluster.ok(host, STATES), /^always=running$/m);
  },
);
