// Compares each kind of prune, and the commands that follow it.
import { IMAGE, until } from '../e2e/support/cluster.ts';
import type { Engine } from './support/engine.ts';
import { differentialSuite } from './support/suite.ts';
import { taskIn, updateByCli } from './support/swarm.ts';

const compare = differentialSuite({ name: 'prn', section: 'Pruning', swarm: true });

/**
 * Runs each line as a docker command, and records its exit code and its sorted output. Sizes and the number of deleted
 * layers are left out, because they depend on the image store. A line can start with `KIND: ` to record another kind.
 */
async function observe(engine: Engine, script: string): Promise<void> {
  for (const text of script.trim().split(/\n\s*/)) {
    const [line = '', kind = 'after-prune'] = text.split(': ').reverse();
    const { code, stdout, stderr } = await engine.docker(line);
    const lines = (text: string) => [
      ...new Set(
        text
          .replace(/[0-9a-f]{64}|\b[0-9a-z]{25}\b|\b[0-9a-f]{12}\b/g, 'ID')
          .replace(/[\d.]+[kM]?B/g, 'SIZE')
          .split('\n')
          .filter((each) => each !== 'docker_gwbridge')
          .sort(),
      ),
    ];
    const output = { code, stdout: lines(stdout).join('\n'), stderr: lines(stderr).join('\n') };
    engine.record(kind, output, { label: line });
  }
}

const build = (engine: Engine, tag: string, steps: string, from = IMAGE) =>
  engine.ok(`build -q -t ${tag} -`, { input: `FROM ${from}\n${steps}` });

const RUN = 'run --network none --entrypoint';
const IMAGES = 'images --format {{.Repository}}:{{.Tag}}';

compare('the commands after a container prune match Docker', async (engine) => {
  await engine.ok(`${RUN} touch --name exited -v data:/data -v /anonymous ${IMAGE} /data/file`);
  await engine.ok(`create --name created ${IMAGE}`);
  await engine.ok(`create --name kept --label keep --label team=a ${IMAGE}`);
  await engine.ok(`create --name half --label keep ${IMAGE}`);
  await observe(
    engine,
    `container prune -f --filter label!=keep --filter label!=team=a
    several-exclusions: ps -a --format {{.Names}}
    container prune -f
    container inspect exited
    start created
    logs exited
    rm exited
    rm -f exited
    volume ls --format {{.Name}} --filter dangling=true
    ${RUN} ls --rm --name exited -v data:/data ${IMAGE} /data
    container prune -f`,
  );
});

compare('the commands after a volume prune match Docker', async (engine) => {
  await engine.ok(`create --name user -v used:/used ${IMAGE}`);
  await engine.ok('volume create --label a=b labeled');
  await observe(
    engine,
    `volume prune -f
    volume ls -q
    volume prune -af
    volume ls -q
    missing-volume: volume inspect data
    missing-volume: volume rm data
    ${RUN} ls --rm -v data:/data ${IMAGE} /data
    volume create labeled
    volume inspect -f {{.Labels}} labeled
    rm user
    volume prune -af`,
  );
});

compare('the commands after a network prune match Docker', async (engine) => {
  for (const line of ['stopped', 'unused --subnet 10.77.0.0/24', '-d overlay cluster']) {
    await engine.ok(`network create ${line}`);
  }
  await engine.ok('network create -d overlay used');
  await engine.ok(
    `service create -d --name idle --replicas 0 --no-resolve-image --network used ${IMAGE}`,
  );
  await engine.ok(`run --name member --network stopped --entrypoint true ${IMAGE}`);
  await observe(
    engine,
    `network prune -f
    network ls --format {{.Name}}
    network inspect unused
    network rm cluster
    pruned-network: start member
    container inspect -f {{.State.Status}} member
    network create stopped
    recreated-network: start -a member
    network disconnect stopped member
    network connect stopped member
    start -a member
    network create --subnet 10.77.0.0/24 unused
    network create -d overlay cluster
    rm member
    service rm idle`,
  );
});

compare('the commands after an image prune and a builder prune match Docker', async (engine) => {
  await build(engine, 'app', 'RUN echo one >/version');
  await engine.ok('create --name old --network none --entrypoint cat app /version');
  await build(engine, 'app', 'RUN echo two >/version');
  await build(engine, 'app', 'RUN echo three >/version');
  await observe(
    engine,
    `image prune -f
    ${IMAGES}
    start -a old
    ${RUN} cat --rm app /version
    rm old
    image prune -f
    ${IMAGES}`,
  );
  // The build cache outlasts the image.
  await build(engine, 'again', 'RUN echo two >/version');
  await observe(engine, `${RUN} cat --rm again /version`);
  await engine.ok('builder prune -af');
  await observe(engine, `${RUN} cat --rm again /version`);
  await build(engine, 'child', 'RUN echo four >>/version', 'again');
  await observe(engine, `${RUN} cat --rm child /version`);
});

compare('the commands after image prune -a and system prune match Docker', async (engine) => {
  await engine.ok(`create --name base ${IMAGE}`);
  await engine.ok('create --name user --network none --entrypoint cat child /version');
  await engine.ok('tag child child:alias');
  const { bytes: body } = await engine.request('GET /images/app:latest/get');
  await observe(
    engine,
    `image prune -af
    ${IMAGES}
    image inspect app
    rmi app
    tag app other
    run --pull never app
    start -a user`,
  );
  await engine.request('POST /images/load', { body });
  await observe(engine, `${RUN} cat --rm app /version`);
  await engine.ok(`run -d --name running --network none -v /anonymous ${IMAGE}`);
  await engine.ok('volume create named');
  await engine.ok('system prune -af --volumes');
  await observe(
    engine,
    `${IMAGES}
    ps -a --format {{.Names}}
    volume ls -q
    network ls --format {{.Name}}
    exec running true
    restart -t 0 running
    system prune -af --volumes`,
  );
  await build(engine, 'app', 'RUN echo three >/version');
  await observe(engine, `${RUN} cat --rm app /version\nrm -fv running`);
});

compare("the commands after a prune of a task's container match Docker", async (engine) => {
  const flags = '-d --no-resolve-image --restart-condition none --entrypoint echo';
  await engine.ok(`service create --name once ${flags} ${IMAGE} hello`);
  const task = await taskIn(engine, 'once', 'complete');
  await until(
    'the orchestrator to handle the exit',
    async () => (await engine.request(`GET /tasks/${task}`)).body.DesiredState === 'shutdown',
  );
  await observe(
    engine,
    `container prune -f --filter label=com.docker.swarm.service.name=once
    service ps --format {{.DesiredState}}/{{.Error}} once
    service logs --raw once`,
  );
  await updateByCli(engine, 'service update -d --force once'.split(' '));
  await until('the task to run again', async () =>
    (await engine.docker('service logs --raw once')).stdout.includes('hello'),
  );
  await observe(engine, 'service rm once');
});
