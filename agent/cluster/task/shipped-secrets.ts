import type { Secret, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { SHIPPED_BLOB_LABEL, SHIPPED_LABEL } from '../../../shared/labels/names.ts';
import type { ContainerConfig } from '../../containers/runtime/types.ts';
import type { ShippedSecret } from '../../containers/shipped/types.ts';
import { containerSpec } from './container-config.ts';

/**
 * Separates the secrets that hold shipped files from the secrets and configs that are mounted as they are. `contents`
 * is in the order of `config.files`, which starts with the task's secrets.
 */
export function splitShipped(
  task: Task,
  config: ContainerConfig,
  contents: readonly Uint8Array[],
  secretOf: (id: string) => Secret | undefined,
) {
  const shipped = containerSpec(task).secrets.map(
    ({ secretId: id, secretName: name }, index): ShippedSecret | undefined => {
      const labels = secretOf(id)?.spec?.labels ?? {};
      const [value, file] = [contents[index], config.files[index]];
      const source = labels[SHIPPED_LABEL];
      if (source === undefined || !value || !file) return undefined;
      return {
        id,
        name,
        source,
        target: file.target,
        value,
        blobDigest: labels[SHIPPED_BLOB_LABEL] ?? '',
      };
    },
  );
  const isPlain = (_: unknown, index: number) => shipped[index] === undefined;
  return {
    shipped: shipped.filter((secret) => secret !== undefined),
    files: config.files.filter(isPlain),
    contents: contents.filter(isPlain),
  };
}
