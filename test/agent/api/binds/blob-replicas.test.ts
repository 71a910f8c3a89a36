import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import test, { type ExecutionContext } from 'ava';
import { BlobReplicas } from '../../../../agent/api/binds/blob-replicas.ts';
import { blobRoutes } from '../../../../agent/api/binds/blob-routes.ts';
import { type Dispatch, engineDispatch } from '../../../../agent/api/engine/dispatch.ts';
import type { ControlClient } from '../../../../agent/api/engine/types.ts';
import { BlobStore } from '../../../../agent/containers/shipped/io/blob-store.ts';
import { type Caller, SOCKET_CALLER } from '../../../../shared/access/caller.ts';
import { Node, Secret } from '../../../../shared/gen/shoal/v1/objects.ts';
import { silentLog } from '../../../../shared/log.ts';
import { digestOf } from '../../../../shared/shipped/io/package.ts';
import { fakeSpace } from '../../../support/disk.ts';
import { ManualClock } from '../../../support/manual-clock.ts';

const DATA = Buffer.from('encrypted files');
const DIGEST = digestOf(DATA);
const { signal } = new AbortController();

/** Returns two managers whose cluster has one secret with a blob. */
function managers(t: ExecutionContext) {
  const directory = mkdtempSync(join(tmpdir(), 'shoal-blobs-'));
  t.teardown(() => rmSync(directory, { recursive: true }));
  const secrets = [
    Secret.fromPartial({ spec: { name: 's', labels: { 'shoal.shipped-blob': DIGEST } } }),
  ];
  const nodes = ['a', 'b'].map((id) => Node.fromPartial({ id }));
  const control = {
    list: async (kind: string) => ({ objects: kind === 'node' ? nodes : secrets }),
    get: async () => secrets[0],
  } as unknown as ControlClient;
  const reachable = new Map<string, Dispatch>();
  const base = { headers: {}, hold: () => undefined, signal };
  const manager = (id: string) => {
    const blobs = new BlobStore(join(directory, id), fakeSpace());
    const replicas = new BlobReplicas({
      blobs,
      manager: () => control,
      hasLeft: () => false,
      hosts: {
        send: async ({ nodeId }, { body, ...call }) => {
          const dispatch = reachable.get(nodeId);
          if (dispatch === undefined) throw new Error('no route to host');
          const read = typeof body === 'function' ? body : () => Readable.from([]);
          return (await dispatch({ ...base, ...call, body: read })).reply;
        },
      },
      nodeId: () => id,
      clock: new ManualClock(),
      log: silentLog,
    });
    reachable.set(id, engineDispatch(replicas.nodeRoutes()));
    const api = engineDispatch(blobRoutes({ access: { control: () => control }, blobs, replicas }));
    const upload = async (data: Buffer, caller: Caller = SOCKET_CALLER) => {
      const request = {
        method: 'POST',
        target: '/secrets/s/blob',
        body: () => Readable.from([data]),
      };
      return (await api({ ...base, ...request, caller })).reply;
    };
    return { blobs, replicas, upload };
  };
  return { a: manager('a'), b: manager('b'), secrets, reachable };
}

test('an upload reaches every manager, and is removed with its secret', async (t) => {
  const { a, b, secrets } = managers(t);
  t.like(await a.upload(DATA), { status: 200, body: { Warnings: [] } });
  await b.replicas.reconcile(signal);
  t.deepEqual([a.blobs.names(), b.blobs.names()], [[DIGEST], [DIGEST]]);
  secrets.pop();
  await b.replicas.reconcile(signal);
  t.deepEqual(b.blobs.names(), []);
});

test('a manager that missed an upload is reported, and fetches the blob later', async (t) => {
  const { a, b, reachable } = managers(t);
  reachable.delete('b');
  t.like(await a.upload(DATA), {
    body: { Warnings: ['manager b has no copy yet: no route to host'] },
  });
  await b.replicas.reconcile(signal);
  t.true(b.blobs.has(DIGEST));
});

test('an upload needs the right content and the permission to change the secret', async (t) => {
  const { a } = managers(t);
  t.like(await a.upload(Buffer.from('other')), { status: 400 });
  t.like(await a.upload(DATA, { ...SOCKET_CALLER, role: 'viewer' }), { status: 403 });
  t.deepEqual(a.blobs.names(), []);
});
