import { mkdirSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import { ContainerStore } from '../../../../../../agent/containers/runtime/containerd/io/container-store.ts';
import type { ContainerConfig } from '../../../../../../agent/containers/runtime/types.ts';
import type { ContainerdClient } from '../../../../../../agent/host/containerd/io/containerd.ts';
import type { FileTool } from '../../../../../../agent/host/file-tool/io/file-tool.ts';
import { partialFake } from '../../../../../support/partial-fake.ts';

test('a layer quota that a crash left unset is applied once before the container starts', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'layer-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const upper = join(folder, 'snapshots/12/fs');
  mkdirSync(upper, { recursive: true });
  const options = [`upperdir=${upper}`, `workdir=${folder}/snapshots/12/work`];
  const mounts = [{ type: 'overlay', source: 'overlay', target: '', options }];
  const calls: string[][] = [];
  const store = new ContainerStore(
    partialFake<ContainerdClient>({
      address: '',
      namespace: '',
      call: async <_, Response>() => ({ mounts }) as Response,
    }),
    {
      snapshotter: 'overlayfs',
      runcRoot: '',
      ociRuntime: 'crun',
      containerdState: undefined,
      fileTool: partialFake<FileTool>({
        read: async (words) => {
          calls.push([...words]);
          return Buffer.alloc(0);
        },
      }),
    },
  );
  const config = { id: 'a', chainId: 'b', storageBytes: 1024 } as ContainerConfig;
  for (const _ of [1, 2]) t.deepEqual(await store.mounts(config), mounts);
  t.deepEqual(
    calls.map(([what, bytes]) => `${what} ${bytes}`),
    ['limit 1024'],
  );
});
