import { EXISTING_LABELS, isExisting } from '../../../../shared/csi/existing-volume.ts';
import { isShoalError } from '../../../../shared/errors.ts';
import { UpdateRequest, type VolumeAction } from '../../../../shared/gen/shoal/v1/control.ts';
import { Volume } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { exact, flag, int64, maybe, struct, text, textMap } from '../../../../shared/json/codec.ts';
import { sameValue } from '../../../../shared/model/equal.ts';
import { type Call, empty, HttpError, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import {
  type ClusterVolumeDeps as Deps,
  findClusterVolume,
  hasLocalVolume,
  inspectClusterVolume,
} from '../cluster-volumes.ts';
import { clusterVolumeJson, volumeSecrets } from '../json/cluster-volume.ts';
import { checkVersionGates } from '../version-gates.ts';
import { versionOf } from './common.ts';

/** As in Docker, the other fields of the spec are ignored. `Labels` and `Secrets` are not in Docker's API. */
const volumeUpdate = struct<{
  spec: { availability: string };
  labels: VolumeSpec['labels'] | undefined;
  secrets: VolumeSpec['secrets'] | undefined;
}>({
  spec: ['Spec', struct<{ availability: string }>({ availability: ['Availability', text] })],
  labels: ['Labels', maybe(textMap)],
  secrets: ['Secrets', maybe(volumeSecrets)],
});
export const expandRequest = exact<{ bytes: number; limitBytes: number | undefined }>({
  bytes: ['RequiredBytes', int64],
  limitBytes: ['LimitBytes', maybe(int64)],
});
export const snapshotRequest = exact<{ name: string }>({ name: ['Name', text] });
export const detachRequest = exact<{ node: string }>({ node: ['Node', text] });
export const promoteRequest = exact<{ node: string; acceptsLoss: boolean }>({
  node: ['Node', text],
  acceptsLoss: ['AcceptDataLoss', flag],
});

type Action = NonNullable<VolumeAction['kind']>;

/** Routes that apply only to cluster volumes. `volumes.ts` has the routes for both kinds of volumes. */
export function clusterVolumeRoutes(deps: Deps): Route[] {
  const post = (action: (body: unknown) => Action) => async (call: Call) =>
    act(deps, call, action(await call.json()));
  return [
    ['PUT /volumes/{name}', (call) => update(deps, call)],
    [
      'POST /volumes/{name}/expand',
      post((body) => {
        const { bytes, limitBytes } = expandRequest.decode(body, '');
        return limitBytes === undefined
          ? { $case: 'expand', value: bytes }
          : { $case: 'limit', value: limitBytes };
      }),
    ],
    [
      'POST /volumes/{name}/snapshots',
      post((body) => ({ $case: 'snapshot', value: snapshotRequest.decode(body, '').name })),
    ],
    [
      'DELETE /volumes/{name}/snapshots/{snapshot}',
      (call) => act(deps, call, { $case: 'removeSnapshot', value: call.params.snapshot ?? '' }),
    ],
    [
      'POST /volumes/{name}/detach',
      post((body) => ({ $case: 'detach', value: detachRequest.decode(body, '').node })),
    ],
    [
      'POST /volumes/{name}/promote',
      post((body) => ({ $case: 'promote', value: promoteRequest.decode(body, '') })),
    ],
  ];
}

/**
 * Creates a cluster volume. With `isRepeatable`, an existing volume with the same driver and options is returned instead,
 * as for a local volume.
 */
export async function createClusterVolume(
  deps: Deps,
  call: Call,
  spec: VolumeSpec,
  isRepeatable: boolean,
): Promise<Reply> {
  const control = deps.access.control(call.caller);
  if (spec.name !== '' && (await hasLocalVolume(deps, spec.name))) {
    throw new HttpError(
      409,
      `cannot create the cluster volume ${spec.name}: this host has a local volume with that name`,
    );
  }
  await checkVersionGates(control, 'volume', spec);
  try {
    const { kind } = await control.create({
      kind: { $case: 'volume', value: Volume.fromPartial({ spec }) },
    });
    if (kind?.$case !== 'volume') throw new Error('the manager did not return a volume');
    return json(clusterVolumeJson(kind.value, []), 201);
  } catch (error) {
    const exists = error instanceof HttpError && isShoalError(error.cause, 'already-exists');
    const existing = exists && isRepeatable && (await findClusterVolume(deps, call, spec.name));
    if (!existing || existing.spec?.driver !== spec.driver) throw error;
    if (!sameValue(existing.spec.driverOptions, spec.driverOptions)) throw error;
    const { labels } = existing.spec;
    if (isExisting(spec) && EXISTING_LABELS.some((key) => labels[key] !== spec.labels[key]))
      throw error;
    return json(await inspectClusterVolume(deps, call, existing), 201);
  }
}

async function update(deps: Deps, call: Call): Promise<Reply> {
  if (deps.access.controlIfManager(call.caller) === undefined) {
    throw new HttpError(
      503,
      'volume update only valid for cluster volumes, but swarm is unavailable',
    );
  }
  const version = versionOf(call, 'swarm object');
  const wanted = volumeUpdate.decode(await call.json(), '');
  const control = deps.access.control(call.caller);
  const stored = await control.get('volume', call.params.name ?? '');
  const spec = stored.spec && {
    ...stored.spec,
    labels: wanted.labels ?? stored.spec.labels,
    secrets: wanted.secrets ?? stored.spec.secrets,
    availability: wanted.spec.availability || stored.spec.availability,
  };
  const object = { kind: { $case: 'volume', value: { ...stored, spec } } } as const;
  await control.update(UpdateRequest.fromPartial({ id: stored.id, version, object }));
  return empty();
}

/** Responds with the volume once the intent is stored. The leader carries the action out afterwards. */
async function act(deps: Deps, call: Call, action: Action): Promise<Reply> {
  const { kind } = await deps.access.control(call.caller).update(
    UpdateRequest.fromPartial({
      id: call.params.name ?? '',
      object: { kind: { $case: 'volume', value: {} } },
      volumeAction: { kind: action },
    }),
  );
  if (kind?.$case !== 'volume') throw new Error('the manager did not return a volume');
  return json(await inspectClusterVolume(deps, call, kind.value), 202);
}
