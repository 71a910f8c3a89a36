// A cluster in which every running task writes after each commit, and must find the previous write of its slot.

import { Readable } from 'node:stream';
import type { TestFn } from 'ava';
import type { Caller } from '../../../../shared/access/caller.ts';
import { sleep } from '../../../../shared/clock.ts';
import type { CarryPhase, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { CheckDeploymentRequest } from '../../../../shared/gen/shoal/v1/releases.ts';
import { PLACE_VOLUME_LABEL, STACK_LABEL } from '../../../../shared/labels/names.ts';
import { framedArchive } from '../../../../shared/volumes/backup-stream.ts';
import { CARRY_PATHS, nodeCarryJson } from '../../../../shared/volumes/copy-protocol.ts';
import type { NodeGet } from '../../../../shared/volumes/node-report.ts';
import { STACK } from '../../../sim/operations/client.ts';
import { StackFixture, spec } from '../../../sim/operations/scripts/stack.ts';

const PASS_MS = 300;
export const KEEP = { keepData: true, allowDestructive: false };
export const SLOT = '{{.Task.Slot}}';

/** A model of the nodes' files and carry routes. */
export class Files {
  /** The last write in each volume or path, by `NODE SOURCE`. */
  readonly writes = new Map<string, number>();
  readonly lost: string[] = [];
  /** The node's error for each route. */
  readonly errors = new Map<string, string>();
  readonly #acknowledged = new Map<number, number>();
  readonly #placed = new Set<string>();
  readonly #world: StackFixture;
  #count = 0;

  constructor(world: StackFixture) {
    this.#world = world;
    const { cluster } = world;
    const { getFromNode: other } = cluster.backups.ports;
    const getFromNode: NodeGet = (node, target, ...rest) =>
      target.startsWith('/volume-carry/')
        ? this.#serve(node, target, ...rest)
        : other(node, target, ...rest);
    Object.assign(cluster.backups.ports, { getFromNode });
    cluster.changeLeader();
    cluster.observers.push({ starting: (_, task) => this.#write(task) });
    world.store.onCommit(() => {
      for (const task of cluster.hosts.flatMap(({ tasks }) => tasks.running)) this.#write(task);
    });
  }

  /** Gives up the acknowledged writes, as an operator does who chooses an earlier copy. */
  returnTo(nodeId: string, source: string): void {
    this.#acknowledged.set(1, this.writes.get(`${nodeId} ${source}`) ?? 0);
  }

  #write({ spec: task, slot, nodeId, serviceName }: Task): void {
    for (const { source } of task?.container?.mounts ?? []) {
      const key = `${nodeId} ${source.replace(SLOT, `${slot}`)}`;
      const problem = `${serviceName}.${slot} lacks writes in ${key}`;
      const isComplete = this.writes.get(key) === this.#acknowledged.get(slot);
      if (!isComplete && !this.lost.includes(problem)) this.lost.push(problem);
      this.writes.set(key, ++this.#count);
      this.#acknowledged.set(slot, this.#count);
    }
  }

  readonly #serve: NodeGet = async ({ nodeId }, target, signal) => {
    const { cluster } = this.#world;
    const { pathname, searchParams } = new URL(target, 'http://node');
    const { id, from, to, setsAside } = nodeCarryJson.decode(
      JSON.parse(searchParams.get('carry') ?? ''),
      '',
    );
    const isOccupied = this.writes.has(`${nodeId} ${to}`);
    cluster.reach(nodeId);
    if (pathname === CARRY_PATHS.occupied)
      return { status: 200, chunks: Readable.from([Buffer.from(`${isOccupied}`)]) };
    // The copy has the content from the start of the pass.
    const copied = this.writes.get(`${nodeId} ${from}`) ?? 0;
    await sleep(cluster.clock, PASS_MS, signal);
    const isNew = !this.#placed.has(id);
    const error =
      this.errors.get(pathname) ?? (isNew && isOccupied && !setsAside ? 'has other data' : '');
    if (pathname === CARRY_PATHS.finish && isNew && error === '') {
      this.#placed.add(id);
      this.writes.set(`${nodeId} ${to}`, copied);
    }
    async function* messages() {
      yield Buffer.from(error);
    }
    return { status: 200, chunks: framedArchive(messages()) };
  };
}

/** Gives each test its own cluster, and fails the test if a task has lost a write. */
export function carryTests(ava: TestFn) {
  const test = ava as TestFn<{ world: StackFixture; files: Files }>;
  test.beforeEach(async (t) => {
    const world = await StackFixture.start();
    const { behaviorOf } = world.cluster;
    world.cluster.behaviorOf = (task) => ({ ...behaviorOf(task), stopMs: 500 });
    for (const name of [
      'old',
      'new',
      'other',
      'shop_old',
      'shop_new',
      ...[1, 2, 3].flatMap((slot) => [`old-${slot}`, `new-${slot}`]),
    ])
      world.cluster.ledger.untracked.add(name);
    t.context = { world, files: new Files(world) };
  });
  test.afterEach.always((t) => {
    t.deepEqual([...t.context.files.lost, ...t.context.world.cluster.violations], []);
  });
  return test;
}

/** Returns a service that updates start-first, so that only the carry keeps its old task from running on. */
export function writer(
  key: string,
  source: string,
  more: Parameters<typeof spec>[2] = {},
  image = 'db:1',
) {
  const mount = source.startsWith('/')
    ? { type: 'bind', source, target: '/data' }
    : { type: 'volume', source, target: '/data', volume: { labels: { [STACK_LABEL]: STACK } } };
  return spec(key, image, {
    ...more,
    labels: { [PLACE_VOLUME_LABEL]: 'follow', ...more.labels },
    task: { ...more.task, container: { mounts: [mount] } },
  });
}
export const sourcesOf = (world: StackFixture, key = 'db') =>
  world.ready(key).map((task) => task.spec?.container?.mounts[0]?.source);
export const untilPhase = (world: StackFixture, phase: CarryPhase) =>
  world.cluster.until(
    'the phase',
    () => world.history()[0]?.carries[0]?.phase === phase,
    20_000,
    1,
  );
export const untilReady = (world: StackFixture, key = 'db') =>
  world.cluster.until(key, () => world.ready(key).length > 0);

export async function refusalsOf(
  world: StackFixture,
  next: ReturnType<typeof writer>,
  caller?: Caller,
) {
  const action = world.store.byName('service', next.name) ? 'update' : 'create';
  const deployment = {
    changes: [{ action, name: next.name, spec: next }],
    watched: [next.name],
  };
  const request = CheckDeploymentRequest.fromPartial({ stack: STACK, deployment, ...KEEP });
  return (await world.api(caller).check(request)).refusals.join('\n');
}
