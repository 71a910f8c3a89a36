// What a process sees inside a container, a task and a build step, with each OCI runtime. support/inside-probe.sh collects it.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Limiter } from '../../shared/async/limiter.ts';
import { IMAGE, until } from '../e2e/support/cluster.ts';
import {
  cleanUpFlagHost,
  flagsOf,
  GROUPS,
  prepareFlagHost,
  words,
} from '../e2e/support/run-flag-table.ts';
import { SeededRandom } from '../support/seeded-random.ts';
import type { Engine } from './support/engine.ts';
import { differentialSuite, IS_FULL_RUN, pick, SEED, sample } from './support/suite.ts';

const PROBE = 'probe:1';
const CLASSIC = { env: { DOCKER_BUILDKIT: '0' } };
const USERS = ['0', 'www', '4321', '4321:5'];
const context = mkdtempSync(join(tmpdir(), 'shoal-inside-'));
process.once('exit', () => rmSync(context, { recursive: true, force: true }));
const script = readFileSync(new URL('support/inside-probe.sh', import.meta.url));
writeFileSync(`${context}/probe`, script, { mode: 0o755 });
writeFileSync(`${context}/crlf`, '#!/bin/sh\r\n', { mode: 0o755 });
writeFileSync(`${context}/text`, 'not a program\n', { mode: 0o755 });
writeFileSync(`${context}/Dockerfile`, `FROM ${IMAGE}\nCOPY probe crlf text /\n`);

const compare = differentialSuite({
  name: 'din',
  section: 'Inside a container',
  swarm: true,
  runtimes: ['crun', 'runc', 'current crun'],
  async prepare(engine) {
    await engine.ok(['build', '-t', PROBE, context], CLASSIC);
    await prepareFlagHost(engine.running.cluster, engine.running.host);
  },
  cleanUp: ({ running }) => cleanUpFlagHost(running.cluster, running.host),
});

/** Records the output of the probe as an object with one field for each of its lines. */
function recordView(engine: Engine, kind: string, label: string, output: string): void {
  const view: Record<string, Record<string, string>> = {};
  for (const line of output.split(/\r?\n/)) {
    const [group = '', key = '', value] = line.split('\t');
    if (value !== undefined) view[group] = { ...view[group], [key]: value };
  }
  if (view.stream === undefined) {
    throw new Error(`${engine.running.name}: the probe did not run in ${label}: ${output}`);
  }
  // In an exec, runc before 1.2 races with the Go runtime, which raises this limit. process-view.real.test.ts checks it with crun.
  if (/^(exec|health)/.test(label)) delete view.rlimit?.['open files'];
  engine.record(kind, view, { label });
}

async function probe(engine: Engine, kind: string, args: readonly string[]): Promise<void> {
  const { stdout, stderr } = await engine.docker(args);
  recordView(engine, kind, args.join(' '), stdout + stderr);
}

/** Starts a container with these flags, and probes its first process and an exec. Arbitrary flags can conflict (`mayFail`). */
async function probeContainer(engine: Engine, flags: readonly string[], mayFail: boolean) {
  const label = flags.join(' ');
  const command = ['sh', '-c', '/probe; exec sleep 600'];
  const started = await engine.docker(['run', '-d', ...flags, PROBE, ...command]);
  if (started.code !== 0 && !mayFail) throw new Error(`${engine.running.name}: ${started.stderr}`);
  engine.record('start', started.code, { label });
  if (started.code !== 0) return;
  const id = started.stdout.trim();
  let output = '';
  await until(`the probe has run with ${label}`, async () => {
    output = await engine.ok(`logs ${id}`);
    return output.includes('stdin opens');
  });
  const kind = flags.includes('--uts') ? 'host-uts' : 'run';
  recordView(engine, kind, label, output);
  recordView(engine, kind, `exec in ${label}`, await engine.ok(`exec ${id} /probe`));
  await engine.ok(`rm -fv ${id}`);
}

const withUsers = (modes: readonly string[]) =>
  USERS.flatMap((user) => modes.map((mode) => words(`-u ${user} ${mode}`)));

compare(
  'the process environment of docker run matches Docker for each user and mode',
  async (engine) => {
    const modes = ['', '-t', '-i', '--init', '--privileged', '--security-opt no-new-privileges'];
    for (const flags of sample(withUsers(modes), 3)) {
      await probe(engine, 'run', ['run', '--rm', '--network', 'none', ...flags, PROBE, '/probe']);
    }
  },
);

compare(
  'the process environment of docker exec matches Docker for each user and mode',
  async (engine) => {
    const flags = '--name execs --network none -t -u www --group-add 4242 --ulimit nofile=100:200';
    await engine.ok(`run -d ${flags} ${PROBE} sleep 600`);
    for (const flags of sample(
      withUsers(['', '-t', '-i', '--privileged', '-e HOME= -w /tmp']),
      3,
    )) {
      await probe(engine, 'run', ['exec', ...flags, 'execs', '/probe']);
    }
    await engine.ok('rm -f execs');
  },
);

compare('the process environment of health checks matches Docker', async (engine) => {
  for (const user of sample(USERS, 1)) {
    const check = ['--health-cmd', '/probe /tmp/view', '--health-interval', '500ms'];
    const id = await engine.ok([
      ...words(`run -d --network none -u ${user}`),
      ...check,
      PROBE,
      'sleep',
      '600',
    ]);
    const view = await engine.ok(['exec', id, 'sh', '-c', readWhenReady('/tmp/view')]);
    recordView(engine, 'run', `health check as ${user}`, view);
    await engine.ok(`rm -f ${id}`);
  }
});

function readWhenReady(path: string): string {
  return `for _ in $(seq 600); do [ -e ${path} ] || sleep 0.1; done; cat ${path}`;
}

compare('the process environment of service tasks matches Docker', async (engine) => {
  await engine.ok('secret create token -', { input: 'value' });
  const rows = [
    '--secret token',
    '--user www --group 5 --secret source=token,uid=33,mode=0400 --init --tty',
    '--user 4321 --cap-add NET_ADMIN --cap-drop CHOWN --ulimit nofile=100:200 --oom-score-adj 100',
    '--limit-memory 64m --limit-cpu 0.5 --limit-pids 50 --sysctl net.core.somaxconn=99',
    '--hostname web --host db:192.0.2.7 --dns 192.0.2.53 --dns-search corp.example --workdir /new/dir',
    '--read-only --mount type=tmpfs,dst=/tmp --mount type=volume,dst=/volume',
  ];
  for (const row of sample(rows, 1)) {
    const create = `service create -d --name probed --no-resolve-image ${row} ${PROBE}`;
    await engine.ok([...words(create), 'sh', '-c', '/probe /tmp/view; exec sleep 600']);
    let id = '';
    await until('the task runs', async () => {
      id = await engine.ok('ps -q -f label=com.docker.swarm.service.name=probed');
      return id !== '';
    });
    const view = await engine.ok(['exec', id, 'sh', '-c', readWhenReady('/tmp/view')]);
    recordView(engine, 'task', row, view);
    await engine.ok('service rm probed');
    await engine.docker(`rm -f ${id}`);
    await until('the task is gone', async () => (await engine.ok(`ps -q -f id=${id}`)) === '');
  }
});

for (const [builder, options] of Object.entries({ classic: CLASSIC, buildkit: {} })) {
  compare(
    `the process environment of RUN steps in the ${builder} builder matches Docker`,
    async (engine) => {
      for (const user of sample(USERS, 1)) {
        const input = `FROM ${PROBE}\nUSER ${user}\nRUN ["/probe", "/tmp/view"]\n`;
        await engine.ok('build -q --no-cache -t step -', { ...options, input });
        const view = await engine.ok('run --rm --network none step cat /tmp/view');
        recordView(engine, `${builder}-step`, user, view);
      }
    },
  );
}

compare('commands that cannot start fail as in Docker', async (engine) => {
  await engine.ok(`run -d --name failures --network none ${PROBE} sleep 600`);
  const commands = words('nosuch /nosuch ./nosuch /etc/passwd /etc /etc/passwd/x /crlf /text');
  const limiter = new Limiter(2);
  const observe = (kind: string, line: string) =>
    limiter.run(() => engine.observeCli(kind, words(line)));
  await Promise.all([
    ...sample(commands, 3).flatMap((command) => [
      observe('failed-run', `run --rm --network none ${PROBE} ${command}`),
      observe('failed-exec', `exec failures ${command}`),
    ]),
    ...sample(['-u nosuch', '-u 0:nosuch', '-w /nosuch', '-w /etc/passwd'], 1).flatMap((flag) => [
      observe(
        flag === '-w /etc/passwd' ? 'file-as-workdir' : 'failed-run',
        `run --rm --network none ${flag} ${PROBE} true`,
      ),
      observe('failed-exec', `exec ${flag} failures true`),
    ]),
  ]);
  await engine.ok('rm -f failures');
});

/** These flags affect only the CLI, or need a daemon that is configured for them. */
const SKIPPED =
  /^--(cidfile|disable-content-trust|gpus|cpu-rt-runtime|cpu-rt-period|use-api-socket)$/;
/** conda-forge's crun fails on recursively read-only binds with ENOSYS from mount_setattr. */
const READ_ONLY_BIND = /^\/.*:ro$|^type=bind,.*,ro$/;
const tableFlags = (group: (typeof GROUPS)[string]) =>
  flagsOf(group).filter(
    ([name = '', value = '']) => !SKIPPED.test(name) && !READ_ONLY_BIND.test(value),
  );

for (const [title, group] of sample(Object.entries(GROUPS), 2)) {
  compare(`the process environment matches Docker for the flag table: ${title}`, (engine) =>
    probeContainer(engine, tableFlags(group).flat(), false),
  );
}

compare('seeded combinations of flags match Docker', async (engine) => {
  const random = new SeededRandom(SEED);
  // These flags depend on another flag of their row.
  const dependent = /^--(network|ip6?|link.*|mac-address|publish.*|memory-swap|cpu-(period|quota))/;
  const flags = Object.values(GROUPS)
    .flatMap(tableFlags)
    .filter(([name = '']) => !dependent.test(name));
  for (let count = IS_FULL_RUN ? 12 : 2; count > 0; count -= 1) {
    await probeContainer(engine, ['--network', 'none', ...pick(flags, 8, random).flat()], true);
  }
});
