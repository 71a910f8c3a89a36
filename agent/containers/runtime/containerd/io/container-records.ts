import {
  ContainerRecord,
  ContainersService,
} from '../../../../../shared/gen/containerd/containers.ts';
import type { ContainerdClient } from '../../../../host/containerd/io/containerd.ts';
import type { ContainerRecords } from '../../../../host/migration/types.ts';
import { CONFIG_EXTENSION, CONFIG_TYPE } from '../../record.ts';
import { LIST_DEADLINE_MS } from './container-store.ts';

/** Gives migrations access to the configurations in containerd's container records, without decoding them. */
export function containerRecords(client: ContainerdClient): ContainerRecords {
  return {
    async *list() {
      const call = { deadlineMs: LIST_DEADLINE_MS };
      const stream = client.stream(ContainersService.listStream, { filters: [] }, call);
      for await (const { container } of stream) {
        const config = container?.extensions[CONFIG_EXTENSION]?.value;
        if (container !== undefined && config !== undefined) yield [container.id, config];
      }
    },
    async replace(id, config) {
      const extension = { typeUrl: CONFIG_TYPE, value: Buffer.from(config) };
      await client.call(ContainersService.update, {
        container: ContainerRecord.fromPartial({
          id,
          extensions: { [CONFIG_EXTENSION]: extension },
        }),
        updateMask: { paths: [`extensions.${CONFIG_EXTENSION}`] },
      });
    },
  };
}
