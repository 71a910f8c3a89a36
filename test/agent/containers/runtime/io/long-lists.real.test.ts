// Tests lists that exceed containerd's maximum response size of 16 MiB.

import { createHash } from 'node:crypto';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Server, ServerCredentials, type ServiceError, status } from '@grpc/grpc-js';
import test from 'ava';
import { ContainerStore } from '../../../../../agent/containers/runtime/containerd/io/container-store.ts';
import { ContainerdClient } from '../../../../../agent/host/containerd/io/containerd.ts';
import { FileTool } from '../../../../../agent/host/file-tool/io/file-tool.ts';
import { ContentStore } from '../../../../../agent/image/io/content.ts';
import { ImageStore } from '../../../../../agent/image/io/image-store.ts';
import { ContainersService } from '../../../../../shared/gen/containerd/containers.ts';
import { ImagesService, ListImagesResponse } from '../../../../../shared/gen/containerd/images.ts';
import {
  GetTaskResponse,
  TaskStatus,
  TasksService,
} from '../../../../../shared/gen/containerd/tasks.ts';
import { TestContainerd } from '../../../../support/containerd.ts';
import { fakeSpace } from '../../../../support/disk.ts';

const PLATFORM = { os: 'linux', architecture: 'amd64' };

function container(id: string, specBytes: number) {
  return {
    id,
    labels: {},
    image: '',
    runtime: { name: 'io.containerd.runc.v2', options: undefined },
    spec: { typeUrl: 'test', value: Buffer.alloc(specBytes) },
    snapshotter: '',
    snapshotKey: '',
    createdAt: undefined,
    updatedAt: undefined,
    extensions: {},
  };
}

test('the runtime opens with 24 MiB of records and lists images in parts', async (t) => {
  const daemon = await TestContainerd.start();
  try {
    const client = daemon.client();
    for (let n = 0; n < 24; n += 1) {
      await client.call(ContainersService.create, { container: container(`c${n}`, 1 << 20) });
    }
    const runtime = await daemon.runtime();
    t.deepEqual(await runtime.list(), []);

    const store = new ImageStore(client, new ContentStore(client), {
      snapshotter: 'overlayfs',
      platform: PLATFORM,
      space: fakeSpace(),
    });
    const digests = ['a', 'b'].map((text) => createHash('sha256').update(text).digest('hex'));
    for (const digest of digests) {
      const target = { mediaType: 'x', digest: `sha256:${digest}`, size: 1 };
      await store.setName(`example/${digest}:1`, target, {});
    }
    const [first = ''] = digests;
    const part = await store.names(first.slice(0, 2));
    t.deepEqual(
      part.map(({ name }) => name),
      [`example/${first}:1`],
      'containerd understands the filter',
    );
  } finally {
    await daemon.stop();
  }
});

test("a list that exceeds containerd's message size is fetched in parts", async (t) => {
  const address = join(tmpdir(), `shoal-lists-${process.pid}.sock`);
  const server = new Server();
  const tooLong = { code: status.RESOURCE_EXHAUSTED, details: 'larger than max' } as ServiceError;
  const missing = { code: status.NOT_FOUND, details: 'no task' } as ServiceError;
  server.addService(TasksService, {
    list: (_: unknown, answer: (error: ServiceError) => void) => answer(tooLong),
    get: (
      { request }: { request: { containerId: string } },
      answer: (error: ServiceError | null, value?: unknown) => void,
    ) => {
      const id = request.containerId;
      if (id === 'gone') answer(missing);
      else
        answer(null, GetTaskResponse.fromPartial({ process: { id, status: TaskStatus.RUNNING } }));
    },
  });
  const digest = (first: string) => `sha256:${first.padEnd(64, '0')}`;
  const images = ['00', '0f', 'a1', 'ff'].map((first) => ({
    name: first,
    target: { digest: digest(first) },
  }));
  server.addService(ImagesService, {
    list: (
      { request }: { request: { filters: string[] } },
      answer: (error: ServiceError | null, value?: unknown) => void,
    ) => {
      const [, pattern = ''] = /~=\/(.*)\/$/.exec(request.filters[0] ?? '') ?? [];
      const found = images.filter(({ target }) => new RegExp(pattern).test(target.digest));
      if (found.length > 1) answer(tooLong);
      else answer(null, ListImagesResponse.fromPartial({ images: found }));
    },
  });
  await new Promise<void>((resolve, reject) =>
    server.bindAsync(`unix://${address}`, ServerCredentials.createInsecure(), (error) =>
      error === null ? resolve() : reject(error),
    ),
  );
  const client = new ContainerdClient({ address, namespace: 'test' });
  t.teardown(async () => {
    client.close();
    server.forceShutdown();
    await rm(address, { force: true });
  });

  const containers = new ContainerStore(client, {
    snapshotter: 'overlayfs',
    runcRoot: '/nonexistent',
    ociRuntime: 'runc',
    containerdState: '/nonexistent',
    fileTool: new FileTool('/nonexistent'),
  });
  const ids = Array.from({ length: 100 }, (_, n) => `c${n}`);
  t.deepEqual([...(await containers.tasks([...ids, 'gone'])).keys()].sort(), ids.sort());
  const options = { snapshotter: 'overlayfs', platform: PLATFORM, space: fakeSpace() };
  const store = new ImageStore(client, new ContentStore(client), options);
  t.deepEqual(
    (await store.names()).map(({ name }) => name),
    ['00', '0f', 'a1', 'ff'],
  );
});
