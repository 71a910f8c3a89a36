// The oracle for the databases. It knows the tasks' writes and what the commands have printed, and reads no
// record of volumes. Each acknowledged write is visible to the next task, unless an output has said what is given up.
import type { ServiceSpec, Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { STACK_LABEL } from '../../../../shared/labels/names.ts';
import { isOnNode } from '../../../../shared/model/service/task-state.ts';
import type { Machine } from '../world/environment.ts';
import { taskName } from '../world/journal.ts';
import type { Content } from '../world/lineage.ts';
import type { World } from '../world/world.ts';

/** One data set as a user sees it, regardless of its name. `lastWrite` is 0 before the first write. */
type Data = { lastWrite: number; nodeId: string };

export const sourceOf = (spec: ServiceSpec['task'], slot = 1) =>
  spec?.container?.mounts[0]?.source.replace('{{.Task.Slot}}', String(slot || 1)) ?? '';

export class Writes {
  readonly #world: World;
  /** By stack and source. */
  readonly #data = new Map<string, Data>();
  /** A task keeps writing to the data with which it has started, also after the operator has chosen other data. */
  readonly #dataOfTask = new Map<string, Data>();
  /** The sources that two stacks write to, although a command has warned that this corrupts them. */
  readonly #corrupted = new Set<string>();

  constructor(world: World) {
    this.#world = world;
  }

  /** Lets a running task write. A task with arguments is a client, which writes nothing itself. */
  write(host: Machine, task: Task): void {
    const content = this.#contentOf(host, task);
    if (content === undefined || task.spec?.container?.args.length) return;
    const [stack = '', source] = [task.serviceLabels[STACK_LABEL], sourceOf(task.spec, task.slot)];
    if (this.#corrupted.has(source)) {
      const shared = this.#dataOfTask.get(task.id) ?? this.#dataAt(stack, source);
      shared.lastWrite = 0;
      this.#dataOfTask.set(task.id, shared);
      return;
    }
    const second = host.tasks.running.find(
      (other) =>
        other.id !== task.id &&
        !other.spec?.container?.args.length &&
        this.#contentOf(host, other) === content,
    );
    if (second !== undefined && task.spec?.container?.image.startsWith('postgres'))
      this.#world.fail(
        'data',
        `${taskName(task)} and ${taskName(second)} corrupt ${source} together`,
      );
    const data = this.#dataOfTask.get(task.id) ?? this.#dataAt(stack, source);
    this.#dataOfTask.set(task.id, data);
    if (!this.#world.lineage.includes(content, data.lastWrite))
      this.#world.fail(
        'data',
        `${taskName(task)} lacks acknowledged writes in ${source} on ${host.id}`,
      );
    this.#world.lineage.append(content);
    Object.assign(data, { lastWrite: content.lastWrite, nodeId: host.id });
    this.#world.journal.count('acknowledged writes');
  }

  /** An operator has chosen a node's older copy. A task that is starting elsewhere still writes to the data before. */
  choose(stack: string, source: string, nodeId: string): void {
    for (const task of this.#world.store.all('task')) {
      const isUser =
        task.serviceLabels[STACK_LABEL] === stack && sourceOf(task.spec, task.slot) === source;
      if (isUser && isOnNode(task) && task.nodeId !== nodeId && !this.#dataOfTask.has(task.id))
        this.#dataOfTask.set(task.id, this.#dataAt(stack, source));
    }
    this.giveUp(stack, source);
  }

  /** An output has said that a source continues without the writes that it had. */
  giveUp(stack: string, source: string): void {
    this.#data.delete(`${stack} ${source}`);
  }

  /** A command has deleted the copy with this write. That is not a loss unless one of the `mounted` sources needs it. */
  forget(source: string, lastWrite: number, mounted: readonly string[]): void {
    // The name of a retired volume is free once its copies are deleted.
    if (this.#copiesOf(source).length === 0)
      for (const key of this.#data.keys()) if (key.endsWith(` ${source}`)) this.#data.delete(key);
    const names = [...this.#data].flatMap(([key, data]) =>
      data.lastWrite === lastWrite ? key : [],
    );
    if (names.some((key) => mounted.includes(key.split(' ')[1] ?? ''))) return;
    for (const key of names) this.#data.delete(key);
  }

  /** A command has changed a service's source without saying that it gives anything up. `isCopied` also applies to an empty source. */
  rename(stack: string, from: string, to: string, isCopied: boolean): void {
    if (isCopied && this.#dataAt(stack, from).lastWrite === 0) this.giveUp(stack, to);
    if (this.isCurrent(stack, from)) this.#data.set(`${stack} ${to}`, this.#dataAt(stack, from));
  }

  /** A command has chosen a source, so a copy of it under another name no longer receives its writes. */
  separate(stack: string, source: string): void {
    const data = this.#dataAt(stack, source);
    for (const [key, other] of this.#data) {
      const name = key.slice(stack.length + 1);
      if (other === data && name !== source && this.isCurrent(stack, name))
        this.#data.set(key, { ...data });
    }
  }

  /** Reports whether a copy with the name of a source has the newest write of its data. */
  isCurrent(stack: string, source: string): boolean {
    const { lastWrite } = this.#dataAt(stack, source);
    return lastWrite !== 0 && this.#copiesOf(source).some((one) => one.lastWrite === lastWrite);
  }

  warnOfStacks(source: string): void {
    this.#corrupted.add(source);
  }

  /** Reports whether a node's copy of a source has received its newest write. */
  isNewest(stack: string, source: string, nodeId: string): boolean {
    const data = this.#dataAt(stack, source);
    const copy = this.#world.host(nodeId).disk.volumes.get(source);
    return data.lastWrite !== 0 && data.nodeId === nodeId && copy?.lastWrite === data.lastWrite;
  }

  /** Checks that the newest write of each service is still stored somewhere. */
  checkStored(): void {
    const { store, hosts } = this.#world;
    const stored = [
      ...hosts.flatMap(({ disk, isDestroyed }) =>
        isDestroyed ? [] : [...disk.volumes.values(), ...disk.setAside],
      ),
      ...[...store.all('volume')].flatMap(({ spec }) => this.#copiesOf(spec?.name ?? '')),
    ];
    for (const { spec } of store.all('service')) {
      const source = sourceOf(spec?.task);
      const { lastWrite } = this.#dataAt(spec?.labels[STACK_LABEL] ?? '', source);
      if (lastWrite !== 0 && !stored.some((one) => this.#world.lineage.includes(one, lastWrite)))
        this.#world.fail(
          'data',
          `the acknowledged writes of ${spec?.name} in ${source} are deleted`,
        );
    }
  }

  #dataAt(stack: string, source: string): Data {
    const key = `${stack} ${source}`;
    const data = this.#data.get(key) ?? { lastWrite: 0, nodeId: '' };
    this.#data.set(key, data);
    return data;
  }

  #contentOf({ id, disk }: Machine, task: Task): Content | undefined {
    const { replicated } = this.#world;
    const [volume] = replicated.volumesOf(task);
    if (volume !== undefined) return replicated.mounted(volume.id, id);
    return disk.open(sourceOf(task.spec, task.slot));
  }

  #copiesOf(source: string): Content[] {
    const { store, hosts, replicated } = this.#world;
    const content = replicated.contentOf(store.byName('volume', source)?.id ?? '');
    return content ? [content] : hosts.flatMap(({ disk }) => disk.volumes.get(source) ?? []);
  }
}
