import { denialReason } from '../../../shared/access/can.ts';
import { SHIPPED_BLOB_LABEL } from '../../../shared/labels/names.ts';
import type { Blobs } from '../../containers/shipped/types.ts';
import type { ControlAccess } from '../engine/control-access.ts';
import { type Call, HttpError, json } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import type { BlobReplicas } from './blob-replicas.ts';

export type BlobRouteDeps = Readonly<{
  access: Pick<ControlAccess, 'control'>;
  blobs: Pick<Blobs, 'has'>;
  replicas: Pick<BlobReplicas, 'store' | 'replicate'>;
}>;

/** Returns the routes with which clients upload the blob of a secret. No route returns a blob to a client. */
export function blobRoutes({ access, blobs, replicas }: BlobRouteDeps): Route[] {
  const digestOf = async ({ caller, params, signal }: Call) => {
    const { spec } = await access.control(caller).get('secret', params.id ?? '', signal);
    const { name = '', labels = {} } = spec ?? {};
    const denial = denialReason(caller, 'change', { kind: 'secret', name, labels });
    if (denial !== undefined) throw new HttpError(403, denial);
    const digest = labels[SHIPPED_BLOB_LABEL];
    if (digest !== undefined) return digest;
    throw new HttpError(400, `secret ${name} has no label ${SHIPPED_BLOB_LABEL}`);
  };
  return [
    ['GET /secrets/{id}/blob', async (call) => json({ Stored: blobs.has(await digestOf(call)) })],
    [
      'POST /secrets/{id}/blob',
      async (call) => {
        const digest = await digestOf(call);
        await replicas.store(digest, call.body(), call.signal);
        return json({ Warnings: await replicas.replicate(digest, call.signal) });
      },
    ],
  ];
}
