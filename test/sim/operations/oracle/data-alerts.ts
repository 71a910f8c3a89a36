// Compares each problem about data with the disks, at the commit that raises it. It reads no record of volumes.
import type { Alert, Node } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { Observer } from '../world/environment.ts';
import type { Host } from '../world/host.ts';
import { storageNames } from '../world/mounts.ts';
import type { World } from '../world/world.ts';
import { isDrained, isRebooting, isUp } from './facts.ts';

const PLACE = /(?:volume|host path) ([^\s,]+),? (?:which |and .*? )?(?:is|are) on (n\d+)/;
const SEPARATE = /separate copies of (?:volume|host path) (\S+) .*?on (n\d+(?:, n\d+)+)/;
const SPLIT =
  /^(?:volume|host path) (\S+) is on (n\d+), but (?:volume|host path) (\S+) is on (n\d+)$/;
const OUTDATED = /mounts outdated data/;
/** A problem that has lost its cause stays until the tasks run, and then only counts them. */
const LASTING = /^\d+ of \d+ replicas? /;
/** Matches the commands that a remedy offers as the way back to data. */
const RETURN = /"shoal volume use (\S+) (n\d+)[^"]*" to return/g;
/** The managers need this long to learn that a node has returned, and to check its copies. */
const RETURN_MS = 5_000;
const CHECKED_MS = 60_000;
const KINDS = ['data-left-behind', 'data-unavailable', 'copies-separate'];

export class DataAlerts implements Observer {
  readonly #world: World;
  readonly #isStateless: (service: string) => boolean;
  /** Each node with the names that its tasks were to mount. */
  readonly #assigned = new Set<string>();
  /** When each node was last drained. */
  readonly #drainedAtMs = new Map<string, number>();
  /** When the managers last listed each node as down. */
  readonly #downAtMs = new Map<string, number>();
  /** When each node was last expected back with its volumes. */
  readonly #expectedAtMs = new Map<string, number>();

  /** `isStateless` reports whether a service has nothing that it must wait for. */
  constructor(world: World, isStateless: (service: string) => boolean) {
    this.#world = world;
    this.#isStateless = isStateless;
    world.observers.push(this);
  }

  readonly committed: NonNullable<Observer['committed']> = ({ changes }) => {
    for (const { table, action, object, previous } of changes) {
      if (table === 'node' && isDrained(previous))
        this.#drainedAtMs.set(object.id, this.#world.nowMs);
      if (table === 'node' && previous && !isUp(previous))
        this.#downAtMs.set(object.id, this.#world.nowMs);
      if (table === 'node' && isExpectedBack(previous))
        this.#expectedAtMs.set(object.id, this.#world.nowMs);
      if (table === 'task' && object.nodeId !== '' && !previous?.nodeId)
        for (const name of storageNames(object)) this.#assigned.add(`${object.nodeId} ${name}`);
      if (table !== 'alert' || action === 'remove' || !KINDS.includes(object.kind)) continue;
      const { kind, message, details } = object;
      if (previous !== undefined && LASTING.test(message)) continue;
      if (message === previous?.message && details?.remedy === previous.details?.remedy) continue;
      this.#world.journal.count(kind);
      for (const text of this.#falseClaims([object])) this.#world.fail('alerts', text);
    }
  };

  /** Waits until the problems that remain are true. All hosts must be up. */
  async checkRemaining(): Promise<void> {
    const world = this.#world;
    const remaining = () =>
      this.#falseClaims([...world.store.all('alert')].filter(({ kind }) => kind === KINDS[0]));
    await world.reaches(() => remaining().length === 0, CHECKED_MS, 1_000);
    for (const text of remaining()) world.fail('alerts', `${text}, and does not end`);
  }

  #falseClaims(alerts: readonly Alert[]): string[] {
    return alerts.flatMap((alert) => {
      const flaw = this.#flawOf(alert);
      const { kind, subjectName, message } = alert;
      return flaw ? `${kind} of ${subjectName} is false, because ${flaw}: ${message}` : [];
    });
  }

  #flawOf(alert: Alert): string | undefined {
    const world = this.#world;
    const { kind, message, subjectName, details } = alert;
    if (OUTDATED.test(message)) return undefined;
    if (kind === 'copies-separate') return this.#separateFlaw(message);
    const [, first = '', home = '', second = '', apart] = SPLIT.exec(message) ?? [];
    if (apart !== undefined)
      return this.#copyFlaw(first, world.host(home)) ?? this.#copyFlaw(second, world.host(apart));
    const [, name, nodeId] = PLACE.exec(message) ?? [];
    if (name === undefined || nodeId === undefined) return 'it names no copy';
    const holder = world.host(nodeId);
    if (this.#isStateless(subjectName) && !this.#isAwaited(holder, name))
      return 'the service has no data';
    if (kind === 'data-unavailable') return this.#unavailableFlaw(message, name, holder);
    for (const [, offered = '', id = ''] of details?.remedy.matchAll(RETURN) ?? [])
      if (!this.#canHaveData(world.host(id), offered))
        return `its remedy offers the empty copy on ${id}`;
    return this.#leftFlaw(alert, name, holder);
  }

  #leftFlaw({ subjectId }: Alert, name: string, holder: Host): string | undefined {
    const { store, hosts, lineage } = this.#world;
    if (!this.#canHaveData(holder, name)) return `${holder.id} has no data`;
    const { lastWrite = 0, movedTo = '' } = holder.disk.volumes.get(name) ?? {};
    // The managers mark a copy as outdated when they find it empty, and end the problem just afterwards.
    if (movedTo !== '' && lastWrite > 0) return 'the data has moved';
    const assigned = [...store.tasksOfService(subjectId)].map(({ nodeId }) => nodeId);
    const isLacking = hosts
      .filter(({ id, disk }) => assigned.includes(id) || disk.volumes.has(name))
      .some(({ disk }) => !lineage.includes(disk.volumes.get(name), lastWrite));
    return isLacking || lastWrite === 0 ? undefined : 'every copy has that data';
  }

  #unavailableFlaw(message: string, name: string, holder: Host): string | undefined {
    const { id } = holder;
    if (message.endsWith('which is drained')) {
      const drainedAtMs = this.#drainedAtMs.get(id) ?? Number.NEGATIVE_INFINITY;
      const { store, nowMs } = this.#world;
      if (!isDrained(store.get('node', id)) && nowMs - drainedAtMs > RETURN_MS)
        return `${id} is not drained`;
    } else if (!this.#isLost(holder)) return `${id} is up`;
    return this.#copyFlaw(name, holder);
  }

  #copyFlaw(name: string, { id, disk }: Host): string | undefined {
    const copy = disk.volumes.get(name);
    const isStaged = [...disk.staged.keys()].some((key) => key.startsWith(`${name}/`));
    // The managers cannot know whether a task that a lost node has received has started.
    const wasAssigned = copy === undefined && this.#assigned.has(`${id} ${name}`);
    return isStaged || wasAssigned || copy?.movedTo === ''
      ? undefined
      : `${id} has no current copy`;
  }

  #separateFlaw(message: string): string | undefined {
    const [, name = '', list = ''] = SEPARATE.exec(message) ?? [];
    if (list === '') return 'it names no copy';
    const hosts = list.split(', ').map((id) => this.#world.host(id));
    const has = ({ id, disk }: Host) =>
      disk.volumes.has(name) || this.#assigned.has(`${id} ${name}`);
    const isArriving = ({ disk }: Host) =>
      [...disk.staged.keys()].some((key) => key.startsWith(name));
    return hosts.every((one) => has(one) || isArriving(one)) ? undefined : 'a node has no copy';
  }

  /**
   * Reports whether a copy has writes. A named volume or a host path counts as data while its node is lost, because the node
   * does not report the first write to those in time.
   */
  #canHaveData(holder: Host, name: string): boolean {
    const { disk } = holder;
    return !!disk.volumes.get(name)?.lastWrite || (!disk.isChecked(name) && this.#isLost(holder));
  }

  /** A task waits for an unwritten volume whose node reboots, or keeps its volumes during a drain. */
  #isAwaited({ id, disk }: Host, name: string): boolean {
    const { store, nowMs } = this.#world;
    const wasExpected =
      nowMs - (this.#expectedAtMs.get(id) ?? Number.NEGATIVE_INFINITY) <= RETURN_MS;
    return disk.isUnwritten(name) && (wasExpected || isExpectedBack(store.get('node', id)));
  }

  #isLost({ id, isConnected, changedAtMs }: Host): boolean {
    const { store, nowMs } = this.#world;
    // Without a quorum, the managers learn of a return only later.
    const returnedAtMs = Math.max(changedAtMs, this.#downAtMs.get(id) ?? 0);
    return !isConnected || nowMs - returnedAtMs <= RETURN_MS || !store.get('node', id);
  }
}

const isExpectedBack = (node: Node | undefined) =>
  isRebooting(node) || node?.spec?.keepVolumes === true;
