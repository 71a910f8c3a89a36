// A model of the agent's part in a `VOLUME` that a task's spec does not mount, as with Docker's client. The task starts with
// an anonymous volume, which gets the name of its slot at the first write.
import type { Task } from '../../../../shared/gen/shoal/v1/objects.ts';
import { nameInSlot } from '../../../../shared/model/volume/derived-volumes.ts';
import { keptMountOf } from '../../../../shared/model/volume/kept-mounts.ts';
import type { SlotData } from '../oracle/slot-data.ts';
import type { Machine } from '../world/environment.ts';
import { storageNames } from '../world/mounts.ts';

const TARGET = '/data';

export class UnnamedVolumes {
  readonly #slots: SlotData;
  /** Whether the volume of each started task has the name of its slot, by task id. */
  readonly #isNamed = new Map<string, boolean>();

  constructor(slots: SlotData) {
    this.#slots = slots;
  }

  use(host: Machine, task: Task, isWriting: boolean): void {
    const name = nameInSlot(keptMountOf(task, TARGET, true).source, task.slot);
    if (!this.#isNamed.has(task.id)) {
      const isMounted = storageNames(task).includes(name);
      this.#isNamed.set(task.id, isMounted);
      if (!isMounted) this.#slots.startEmpty(task, name);
    }
    if (isWriting && !this.#isNamed.get(task.id)) this.#giveName(host, task, name);
    if (this.#isNamed.get(task.id)) this.#slots.use(host, task, name, isWriting);
  }

  /** The volume stays anonymous if the node has data under that name, or a task uses the name. */
  #giveName({ disk, tasks }: Machine, { id: taskId }: Task, name: string): void {
    const present = disk.volumes.get(name);
    const isCurrent = present?.movedTo === '';
    if (tasks.usersOf(name).length > 0 || (isCurrent && present.lastWrite > 0)) return;
    disk.put(name, 0);
    const origin = { taskId, target: TARGET, isOfImage: true };
    Object.assign(disk.volumes.get(name) ?? {}, { id: isCurrent ? present.id : '', origin });
    this.#isNamed.set(taskId, true);
  }
}
