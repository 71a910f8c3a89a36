// Produces each kind of problem, runs the commands that `shoal status` prints, and checks that the problem ends.

import { readFileSync } from 'node:fs';
import { glob } from 'node:fs/promises';
import { fileURLToPath } from 'node:url';
import test from 'ava';
import { readCommandLine } from '../../../cli/command-line/io/command-line.ts';
import { COMMANDS } from '../../../cli/commands/all.ts';
import { taskStatusAction } from '../../../manager/store/tables.ts';
import { NodeState, TaskState, TaskStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../shared/labels/names.ts';
import { replicasOf } from '../../../shared/model/service/replicas.ts';
import { isProblemKind, PROBLEM_KINDS, type ProblemKind } from '../../../shared/problems/kinds.ts';
import { choicesOf, remedyIn } from '../../support/remedies.ts';
import { until } from '../../support/until.ts';
import { type RemedyHost, remedyHost } from './support/remedy-host.ts';

type Scenario = Readonly<{
  produce(host: RemedyHost): Promise<unknown>;
  /** The action that the remedy requires outside Shoal. */
  repair?(host: RemedyHost): unknown;
  /** Simulates the reaction of real hosts to the remedy's commands. */
  respond?(host: RemedyHost): Promise<unknown>;
  /** The indexes of the remedy's alternatives that end the problem here. The default is the first one. */
  choices?: readonly number[];
  check?(host: RemedyHost): boolean;
}>;
/** Neither of these can be run here. Each is the reason. */
type Elsewhere = 'real hosts' | Readonly<{ outside: string }> | Readonly<{ notRun: string }>;

const QUICK = 'deploy: {update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';
const SCHEDULE = 'backup schedule @yearly --to /backups --passphrase-secret key';

async function schedule({ shoal }: RemedyHost, flags = '') {
  await shoal('secret create key -');
  await shoal(SCHEDULE + flags + (flags.includes('--all-volumes') ? '' : ' --no-all-volumes'));
}

/** Ends the running tasks, as their programs would. */
async function endTasks({ store, writer }: RemedyHost, state: TaskState) {
  const running = () =>
    [...store.all('task')].filter((one) => one.status?.state === TaskState.RUNNING);
  await until('a task to run', async () => running().length > 0);
  const status = TaskStatus.fromPartial({ state, atMs: Date.now() });
  await writer.write(running().map(({ id }) => taskStatusAction(id, status)));
}

/** Reports `count` running tasks as healthy, which these hosts do not do. */
async function reportHealthy({ store, writer }: RemedyHost, count: number) {
  const state = TaskState.RUNNING;
  const running = () => [...store.all('task')].filter((one) => one.status?.state === state);
  await until(`${count} tasks to run`, async () => running().length === count);
  const status = TaskStatus.fromPartial({ state, healthy: true, atMs: Date.now() });
  await writer.write(running().map(({ id }) => taskStatusAction(id, status)));
}

/** Runs a pinned image until the first check for newer ones. Without a `tagDigest`, that check fails. */
const checkedImage = (tagDigest: string): Scenario => ({
  async produce({ deploy, shoal, faults, skip }) {
    faults.tagDigest = tagDigest;
    await deploy(`web: {image: "web:1", ${QUICK}}`);
    await shoal(`service update shop_web --image web:1@sha256:${'a'.repeat(64)}`);
    skip(3_600_000);
  },
});

const plan = (kind: string, state: string): Scenario => ({
  produce: ({ changeCluster }) =>
    changeCluster(() => ({
      maintenance: { plan: { id: 'p', state, message: 'h2 failed', spec: { kind } } },
    })),
  // These hosts cannot resume a plan, which test/e2e/maintenance.test.ts does.
  choices: [1],
});
const workerDown = (host: RemedyHost) =>
  host.changeWorker(({ status }) => ({ status: { ...status, state: NodeState.DOWN } }));

const PROGRAM = { outside: "The user's program or Compose file needs a change." };
const HOST = { outside: 'A host, its disk or its network needs a repair.' };
const GIT = { notRun: 'It needs a Git server. test/e2e/git.test.ts runs its commands.' };
const SERVER = { outside: 'A server that Shoal contacts, or its credentials, need a repair.' };

const REMEDIES: Record<ProblemKind, Scenario | Elsewhere> = {
  'job-failed': {
    async produce(host) {
      await host.docker(
        'service create -d --name job --mode replicated-job --restart-condition none web:1',
      );
      await endTasks(host, TaskState.FAILED);
    },
    repair: (host) => void endTasks(host, TaskState.COMPLETE),
  },
  'update-stalled': {
    async produce({ docker }) {
      await docker('service create -d --name web --update-monitor 1s --rollback-monitor 1ms web:1');
      await docker('service update -d --image missing:1 web');
    },
  },
  'service-overloaded': {
    produce: ({ docker }) =>
      docker(
        'service create -d --name web -l shoal.http.host=shop.test -l shoal.http.port=80 -l autoscale.max=2 -l autoscale.requests=10/s web:1',
      ),
    respond: (host) => reportHealthy(host, 4),
    check: ({ store }) => replicasOf(store.byName('service', 'web')?.spec) === 4,
  },
  'backup-missing': {
    async produce(host) {
      await schedule(host, ' --keep 3 --keep-days 9 --verify @weekly --time-zone Europe/Berlin');
      await host.docker('service create -d --name db --mount src=data,dst=/data web:1');
    },
    check: ({ store }) => {
      const { keepCount, keepForMs, verifySchedule, timeZone } =
        store.cluster()?.spec?.backupSchedule ?? {};
      return (
        [keepCount, keepForMs, verifySchedule, timeZone].join() ===
        '3,777600000,@weekly,Europe/Berlin'
      );
    },
  },
  'group-not-spread': {
    async produce({ shoal, docker, store }) {
      const member = `service create -d --update-monitor 1ms --label ${AVAILABILITY_GROUP_LABEL}=kv`;
      await shoal('node pause h2');
      await docker(`${member} --name a --constraint node.hostname==h1 web:1`);
      await docker(`${member} --name b web:1`);
      await until('both tasks to have a node', async () => {
        return [...store.all('task')].filter(({ nodeId }) => nodeId !== '').length === 2;
      });
      await shoal('node activate h2');
    },
  },
  'release-failed': {
    async produce({ deploy }) {
      await deploy(`web: {image: "web:1", ${QUICK}}`);
      await deploy(`web: {image: "web:2", ${QUICK}}`);
      await deploy(`web: {image: "missing:1", ${QUICK}}`, [1]);
    },
    check: ({ store }) =>
      store.byName('service', 'shop_web')?.spec?.task?.container?.image === 'web:2',
  },
  'image-newer': {
    ...checkedImage(`sha256:${'b'.repeat(64)}`),
    check: ({ store }) =>
      store.byName('service', 'shop_web')?.spec?.task?.container?.image.endsWith('bbb') === true,
  },
  'image-unchecked': checkedImage(''),
  'release-stalled': {
    async produce({ deploy }) {
      const more =
        'x-canary: {replicas: 1}, deploy: {replicas: 2, update_config: {monitor: 1ms}, rollback_config: {monitor: 1ms}}';
      await deploy(`web: {image: "web:1", ${more}}`);
      await deploy(`web: {image: "web:2", ${more}}`, [0], '--detach ');
    },
    choices: [0, 1],
  },
  // test/e2e/lost-server.test.ts runs the first alternative.
  'node-down': { produce: workerDown, choices: [1] },
  'node-restored': { produce: ({ shoal }) => shoal('node label h2 shoal.restored=data') },
  'join-incomplete': {
    produce: ({ changeWorker }) =>
      changeWorker(({ description }) => ({
        description: { ...description, joinProblem: 'port 2377 of h1 is closed' },
      })),
  },
  'proxy-missing': {
    async produce({ shoal, deploy }) {
      await shoal('route proxy update --constraint node.labels.edge==true');
      await deploy('web: {image: "web:1", x-http: {host: shop.test, port: 80}}', [0], '--detach ');
    },
  },
  'backup-failed': {
    async produce(host) {
      host.faults.isTargetDown = true;
      await schedule(host);
      await host.shoal('backup now', [1]);
    },
    repair: ({ faults }) => Object.assign(faults, { isTargetDown: false }),
  },
  'volume-backup-failed': {
    async produce(host) {
      host.faults.isTargetDown = true;
      await schedule(host, ' --all-volumes');
      await host.shoal('backup now', [1]);
    },
    repair: ({ faults }) => Object.assign(faults, { isTargetDown: false }),
  },
  'backup-suspended': {
    async produce(host) {
      await schedule(host);
      await host.changeCluster(({ spec }) => ({
        spec: { ...spec, backupSchedule: { ...spec?.backupSchedule, suspended: true } },
      }));
    },
  },
  'backup-shrunk': {
    async produce(host) {
      await schedule(host);
      const shrunk = ['a', 'b'].map((name) => `shoal-volume-c-${name}-20260105T030000Z.backup`);
      await host.changeCluster(({ backupStatus }) => ({
        backupStatus: { ...backupStatus, shrunk },
      }));
    },
  },
  'backup-unreadable': {
    async produce(host) {
      await schedule(host, ' --verify @yearly');
      await host.shoal('backup now');
      for (const name of host.files.keys()) host.faults.damaged.add(name);
      await host.changeCluster(({ backupStatus }) => ({
        backupStatus: { ...backupStatus, verification: { doneUntilMs: Date.now() - 4e10 } },
      }));
    },
  },
  'upgrade-stopped': plan('upgrade', 'stopped'),
  'reboot-stopped': plan('reboot', 'stopped'),
  'maintenance-stalled': plan('reboot', 'paused'),
  'data-unavailable': 'real hosts',
  'data-left-behind': 'real hosts',
  'files-left-behind': { notRun: 'The remedy saves the files, and the problem ends by itself.' },
  'copies-separate': {
    notRun: 'It needs the copies of an earlier release. data.test.ts applies its commands.',
  },
  'quorum-at-risk': 'real hosts',
  'no-quorum': 'real hosts',
  'reboot-overdue': { notRun: 'It reboots a host, as test/e2e/maintenance.test.ts does.' },
  'migration-waiting': { notRun: 'It needs a manager of the previous release.' },
  'heartbeat-extended': { notRun: "It is a command of Docker's client." },
  'recovery-unfinished': {
    notRun: "It repeats the user's command, as test/e2e/recovery.test.ts does.",
  },
  'rotation-stalled': { notRun: 'It is that of node-down.' },
  'volume-nearly-full': { notRun: 'It needs a driver, as test/e2e/csi.test.ts has.' },
  'crash-loop': PROGRAM,
  'tasks-killed': PROGRAM,
  'data-incomplete': PROGRAM,
  'memory-limit-reached': PROGRAM,
  'memory-low': HOST,
  'node-out-of-memory': HOST,
  'scaling-failed-version': PROGRAM,
  'task-pending': PROGRAM,
  'service-incomplete': PROGRAM,
  'route-failing': PROGRAM,
  'route-down': PROGRAM,
  'route-visit-failed': PROGRAM,
  'task-unresponsive': PROGRAM,
  'name-not-found': PROGRAM,
  'route-errors': PROGRAM,
  'requests-rejected': PROGRAM,
  'port-conflict': PROGRAM,
  'drain-stalled': PROGRAM,
  'manager-unreachable': HOST,
  'node-unreachable': HOST,
  'disk-nearly-full': HOST,
  'disk-pressure': HOST,
  'proxy-failing': HOST,
  'mesh-path-failing': HOST,
  'address-collision': HOST,
  'node-duplicated': HOST,
  'writes-stalled': HOST,
  'volume-waiting': HOST,
  'volume-degraded': HOST,
  'move-stalled': HOST,
  'backup-overdue': HOST,
  'metric-unreadable': SERVER,
  'queue-missing': SERVER,
  'git-unreachable': SERVER,
  'git-waiting': GIT,
  'git-failed': GIT,
  'git-paused': GIT,
  'certificate-failed': SERVER,
  'certificate-expiring': SERVER,
  'dns-failing': SERVER,
  'address-failing': SERVER,
  'sink-failing': SERVER,
  'host-pool-failing': SERVER,
};

const NEEDS_VALUE = ['--ca-root', '--constraint', '--listen-addr'];
const KINDS = Object.keys(PROBLEM_KINDS).filter(isProblemKind);
/** These commands report the problem with their exit code. */
const REPORTS = ['backup status', 'service explain'];

for (const kind of KINDS) {
  const scenario = REMEDIES[kind];
  if (typeof scenario === 'string' || !('produce' in scenario)) continue;
  for (const choice of scenario.choices ?? [0]) {
    test(`remedy ${choice + 1} of ${kind} ends it`, async (t) => {
      const host = await remedyHost();
      t.teardown(host.close);
      const isActive = () => [...host.store.all('alert')].some((alert) => alert.kind === kind);
      const waitFor = (what: string, wanted: boolean) =>
        until(what, async () => {
          if (isActive() === wanted) return true;
          host.skip(PROBLEM_KINDS[kind].delayMs + 1_000);
          return false;
        });
      await scenario.produce(host);
      await waitFor(kind, true);
      const remedy = remedyIn((await host.run(['status'])).stdout, kind) ?? '';
      t.log(remedy);
      scenario.repair?.(host);
      for (const words of choicesOf(remedy)[choice] ?? [['is-missing']]) {
        const { code, stderr } = await host.run(words);
        const reports = code === 1 && REPORTS.includes(words.slice(0, 2).join(' '));
        t.true(code === 0 || reports, `shoal ${words.join(' ')}: ${stderr}`);
      }
      await scenario.respond?.(host);
      await waitFor(`the end of ${kind}`, false);
      t.true(scenario.check?.(host) ?? true);
    });
  }
}

test('every kind is in the table, and the test with real hosts runs its remedies', (t) => {
  t.deepEqual(Object.keys(REMEDIES).sort(), KINDS.toSorted());
  const source = readFileSync(new URL('../../e2e/restore.test.ts', import.meta.url), 'utf8');
  for (const kind of KINDS.filter((one) => REMEDIES[one] === 'real hosts'))
    t.true(source.includes(`followRemedy(t, '${kind}'`), kind);
});

test('the client accepts every command that a message of the product names', async (t) => {
  const root = fileURLToPath(new URL('../../../', import.meta.url));
  let count = 0;
  for await (const file of glob('{agent,cli,manager,shared,web}/**/*.ts', { cwd: root })) {
    if (file.startsWith('shared/migrations/')) continue;
    for (const [, line = ''] of readFileSync(root + file, 'utf8').matchAll(
      /"shoal ([a-z][^"\n]+)"/g,
    )) {
      const [[words = []] = []] = choicesOf(`"shoal ${line.replaceAll(/\$\{[^}]*\}/g, 'X')}"`);
      // A message can compute a subcommand, name a group, or leave the last value to its reader.
      const isPartial = words.length === 1 || words[1] === 'X' || line.includes('${isEnabled');
      if (isPartial) continue;
      const accepts = (args: string[]) =>
        t.notThrows(() => readCommandLine(args, COMMANDS), `${file}: ${line}`);
      accepts(NEEDS_VALUE.includes(words.at(-1) ?? '') ? [...words, 'X'] : words);
      count++;
    }
  }
  t.true(count > 200);
});
