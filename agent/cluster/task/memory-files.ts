// Selects the files of a task's container that exist only in memory, so that a reboot deletes them.
import type { Secret, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import type { FileContent } from '../../containers/common/task-template.ts';
import type { ContainerConfig } from '../../containers/runtime/types.ts';
import { containerSpec, filesOf } from './container-config.ts';
import { splitShipped } from './shipped-secrets.ts';

/**
 * Reports for each of the task's secrets, followed by its configs, whether the container has it in memory. That applies to
 * secrets, to configs that include a secret, and to shipped files that are not in a volume.
 */
export function isInMemory(task: Task, { files, mounts }: ContainerConfig): boolean[] {
  return filesOf(containerSpec(task), []).map(({ kind, target }) => {
    const file = files.find((one) => one.target === target);
    if (file !== undefined) return file.kind === 'secret';
    return kind === 'secret' && mounts.some((one) => one.type === 'bind' && one.target === target);
  });
}

/**
 * Returns the contents of the container's files in the order of `config.files`, and the shipped files to unpack into
 * memory. `contents` is the result of `fileContents`.
 */
export function memoryFiles(
  task: Task,
  config: ContainerConfig,
  contents: readonly FileContent[],
  secretOf: (id: string) => Secret | undefined,
) {
  const files = filesOf(containerSpec(task), contents);
  const data = contents.map((file) => file.data);
  const { shipped } = splitShipped(task, { ...config, files }, data, secretOf);
  const byTarget = new Map(files.map(({ target }, index) => [target, data[index]]));
  return {
    data: config.files.map(({ target }) => byTarget.get(target) ?? new Uint8Array()),
    shipped: shipped.filter(({ target }) =>
      config.mounts.some((one) => one.type === 'bind' && one.target === target),
    ),
  };
}
