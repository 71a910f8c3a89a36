// Stories about the list of problems. The oracle checks that each fault has a problem, and keeps it.
import { OverlayReach, TaskState } from '../../../../shared/gen/shoal/v1/objects.ts';
import { listedProblems } from '../oracle/problems.ts';
import { restarted, serviceSpec, stackSpec } from '../specs.ts';
import { FOLLOW, on, type Steps, type Story } from './story.ts';

const START = { pullMs: 400, readyMs: 500, stopMs: 700 };

function crashAfter({ world }: Steps, afterMs: number): void {
  const usual = world.behaviorOf;
  world.behaviorOf = (task) =>
    task.spec?.container?.image.includes('bad')
      ? { ...START, end: { state: TaskState.FAILED, afterMs } }
      : usual(task);
}

function untilListed({ world }: Steps, pattern: RegExp, limitMs: number): Promise<void> {
  const isListed = () => listedProblems(world).some((text) => pattern.test(text));
  return world.until(`the problem ${pattern}`, isListed, limitMs);
}

function untilHealthy({ world }: Steps, limitMs: number): Promise<void> {
  return world.until('the end of all problems', () => listedProblems(world).length === 0, limitMs);
}

/** Lets time pass before and after an election. */
async function outlast({ world }: Steps, durationMs: number): Promise<void> {
  await world.run(durationMs / 2);
  world.changeLeader();
  await world.run(durationMs / 2);
}

export const PROBLEM_STORIES = {
  async 'a service crashes 8 s after each start'(steps) {
    crashAfter(steps, 8_000);
    await steps.create('service', serviceSpec('web', 'bad:1'));
    await untilListed(steps, /^crash-loop of web: web\.1 .*exit 1/, 15_000);
    const start = () =>
      [...steps.world.store.all('alert')].map(({ details }) => details?.sinceMs).join();
    const before = start();
    await outlast(steps, 80_000);
    steps.expect(start() === before, 'the start of a problem has changed');
    await steps.update('web', () => serviceSpec('web', 'web:2'));
    await untilHealthy(steps, 40_000);
  },
  async 'a server exits with 0, and is not restarted'(steps) {
    steps.world.behaviorOf = () => ({
      ...START,
      end: { state: TaskState.COMPLETE, afterMs: 8_000 },
    });
    const task = {
      restart: { condition: 'on-failure' },
      container: { healthcheck: { test: ['CMD', 'true'] } },
    };
    await steps.create('service', stackSpec('db', 'db:1', { task }));
    await untilListed(steps, /^service-incomplete of \w+_db: .* exited with code 0/, 60_000);
    await outlast(steps, 80_000);
    steps.world.behaviorOf = () => START;
    await steps.update('shop_db', restarted);
    await untilHealthy(steps, 40_000);
  },
  async 'a young task dies with its host, which reports the exit after its return'(steps) {
    const { world } = steps;
    world.observers.push({
      committed: () => {
        const text = listedProblems(world).find((one) => one.startsWith('crash-loop'));
        steps.expect(text === undefined, `a power loss has caused a ${text}`);
      },
    });
    const spec = serviceSpec('db', 'db:1', { data: ['/srv/db'], task: on('n0') });
    await steps.start(spec);
    world.host('n0').die();
    await world.run(10_000);
    world.host('n0').repair();
    await outlast(steps, 10_000);
    await untilHealthy(steps, 20_000);
  },
  async 'a service and a job give up'(steps) {
    const restart = { condition: 'on-failure', maxAttempts: 1 };
    await steps.create('service', serviceSpec('web', 'bad:1', { task: { restart } }));
    await steps.create('service', serviceSpec('dump', 'bad-job:1'));
    await untilListed(steps, /^crash-loop of web: .* no further attempt/, 20_000);
    await outlast(steps, 400_000);
    await steps.update('dump', () => serviceSpec('dump', 'job:2'));
    await steps.update('web', () => serviceSpec('web', 'web:2'));
    await untilHealthy(steps, 40_000);
  },
  async 'a node with a full disk and a blocked port goes down'(steps) {
    const host = steps.world.host('n0');
    host.describe({ diskPressure: 'the disk is full', overlayReach: OverlayReach.UNREACHABLE });
    await steps.world.run(40_000);
    host.die();
    await outlast(steps, 60_000);
    const disk = steps.world.store.get('alert', 'disk-pressure/n0');
    steps.expect(
      disk?.details?.isUnobserved === true,
      'the disk of a lost node counts as observed',
    );
    host.describe({ diskPressure: undefined, overlayReach: undefined });
    host.repair();
    await untilHealthy(steps, 20_000);
  },
  async 'a replica is not replaced, and another one fits nowhere'(steps) {
    const task = { restart: { condition: 'none' } };
    const node = await steps.startOne(serviceSpec('once', 'once:1', { task }));
    await steps.create('service', serviceSpec('web', 'web:1', { task: on('n9') }));
    steps.world.host(node).die();
    await outlast(steps, 200_000);
    await steps.update('web', restarted);
    await steps.world.run(10_000);
  },
  async 'a healthy cluster is updated, scaled, drained, rebooted, upgraded and backed up'(steps) {
    const { world } = steps;
    world.observers.push({
      committed: () => {
        for (const text of listedProblems(world))
          world.fail('problems', `a healthy cluster has ${text}`);
      },
    });
    const usual = world.behaviorOf;
    world.behaviorOf = (task) => ({
      ...usual(task),
      pullMs: task.serviceName.includes('web') ? 45_000 : 400,
    });
    const specs = (version: number) => [
      stackSpec('db', `db:${version}`, { data: ['data'], labels: FOLLOW }),
      stackSpec('web', `web:${version}`, { replicas: 2 }),
      stackSpec('migrate', `job:${version}`),
    ];
    const patient = { timeoutMs: 600_000 };
    await steps.create(
      'service',
      serviceSpec('logs', 'logs:1', { mode: { $case: 'global', value: {} } }),
    );
    await steps.release(specs(1), patient);
    const home = () => steps.nodesOf('shop_db')[0] ?? '';
    const operations = [
      () => steps.release(specs(2), patient),
      async () => {
        await steps.create('service', serviceSpec('idle', 'idle:1', { replicas: 2 }));
        await steps.update('idle', () => serviceSpec('idle', 'idle:1', { replicas: 0 }));
      },
      async () => {
        const node = home();
        await steps.drain(node);
        await world.until('the drain', () => world.host(node).tasks.running.length === 0);
        await steps.activate(node);
      },
      async () => {
        const node = home();
        // The host takes longer to boot than any delay of a service's problems.
        const host = world.host(node);
        host.bootMs = 400_000;
        await steps.startPlan('reboot', { nodeIds: [node], lbDelayMs: 500, timeoutMs: 600_000 });
        await world.until('the reboot', () => steps.plan?.state === 'completed', 600_000, 1_000);
      },
      async () => {
        await steps.startPlan('upgrade');
        await steps.untilPlanEnds();
      },
      () => steps.backUp(),
      async () => world.changeLeader(),
    ];
    while (operations.length > 0) {
      await operations.splice(world.random.between(0, operations.length - 1), 1)[0]?.();
      await world.run(5_000);
      await world.until('the database', () => home() !== '');
    }
  },
} satisfies Record<string, Story>;
