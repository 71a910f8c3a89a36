// What a user waits for after changing one line of a project.
import { execFile } from 'node:child_process';
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import { BOUNDS, IMAGE } from '../../e2e/support/cluster.ts';
import { clientEnvironment } from '../../support/docker-clients.ts';
import type { Scenario } from './scenario.ts';
import { elapsedMs, type Session } from './session.ts';
import { Visitor } from './visitor.ts';

const NAME = 'bench-deploy';
const FILES = 1_000;
/** Lets the old tasks exit, so that they do not slow down the next round. */
const AFTERMATH_MS = 1_000;
/** Compose ignores the route. */
const COMPOSE_FILE = `name: ${NAME}
services:
  web:
    build: .
    deploy: {replicas: 2}
    healthcheck: {test: [CMD, wget, -qO, /dev/null, "http://127.0.0.1/version"], interval: 10s}
    x-http: {host: ${NAME}.test, redirect: false}
  worker:
    build: .
    command: [sh, -c, "trap 'exit 0' TERM; sleep 1000000 & wait"]
`;

const directories = new Map<Session, string>();
const projectOf = (session: Session) => join(directories.get(session) ?? '', 'project');

/** Runs `shoal`, or on dockerd `docker compose`. */
function client(session: Session, shoal: string, compose: string): Promise<unknown> {
  const { checkout, manager, system } = session;
  const [program = '', ...args] =
    system.kind === 'swarm'
      ? ['docker', 'compose', ...compose.split(' ')]
      : [`${checkout}deploy/shoal`, ...shoal.split(' ')];
  const env = {
    ...clientEnvironment('current', join(projectOf(session), '../docker')),
    DOCKER_HOST: `unix://${manager.socket}`,
  };
  return promisify(execFile)(program, args, { ...BOUNDS, cwd: projectOf(session), env });
}

const up = (session: Session) => client(session, 'deploy', 'up -d --build --wait');

/** Beside Swarm, the peer is `docker compose up -d --build --wait` on one of its hosts. */
export const deploy: Scenario = {
  rounds: 3,
  async setUp(session) {
    directories.set(session, await mkdtemp(join(tmpdir(), 'shoal-bench-')));
    const write = (name: string, text: string) => writeFile(join(projectOf(session), name), text);
    for (let index = 0; index < FILES; index++) {
      const directory = `src/${index % 40}`;
      await mkdir(join(projectOf(session), directory), { recursive: true });
      await write(`${directory}/${index}.js`, `export const value${index} = 1;\n`.repeat(80));
    }
    await write('Dockerfile', `FROM ${IMAGE}\nCOPY . /www\n`);
    await write('compose.yaml', COMPOSE_FILE);
    await write('version', 'first');
    await up(session);
  },
  async round(session, record) {
    const version = session.newName();
    await writeFile(join(projectOf(session), 'version'), version);
    const visitor =
      session.system.kind === 'swarm'
        ? undefined
        : new Visitor(`http://${session.manager.address}/version`, `${NAME}.test`);
    record('deploy a one-line change, ms', await elapsedMs(() => up(session)));
    await sleep(AFTERMATH_MS);
    if (visitor !== undefined) {
      const { firstSeenMs, failures } = await visitor.stop();
      record('deploy until a visitor sees the change, ms', firstSeenMs.get(version) ?? Number.NaN);
      record('failed requests during a deployment', failures);
    }
    record('deploy without a change, ms', await elapsedMs(() => up(session)));
  },
  async tearDown(session) {
    await client(session, `stack rm ${NAME}`, 'down');
    await session.awaitNoContainers();
    await rm(join(projectOf(session), '..'), { recursive: true });
  },
};
