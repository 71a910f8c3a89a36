import { parseBackupName } from '../../../../shared/backups/names.ts';
import type {
  StoredBackupJson,
  VolumeReplacementJson,
} from '../../../../shared/docker/api/volume-replacement.ts';
import type {
  ReplaceVolumesRequest,
  VolumeContent,
} from '../../../../shared/gen/shoal/v1/locations.ts';
import type { VolumeReplacement } from '../../../../shared/gen/shoal/v1/objects.ts';
import { newId } from '../../../../shared/ids.ts';
import { exact, flag, int64, list, text, textMap } from '../../../../shared/json/codec.ts';
import { isOpenPhase, replacementProgress } from '../../../../shared/model/volume/replacement.ts';
import { type Call, json, type Reply } from '../../http/http.ts';
import type { Route } from '../../http/router.ts';
import type { EngineDeps } from '../deps.ts';

type Deps = Pick<EngineDeps, 'access' | 'random'>;

export const replacementRequest = exact<ReplaceVolumesRequest>({
  id: ['ID', text],
  cancel: ['Cancel', flag],
  volumes: [
    'Volumes',
    list(
      exact<VolumeContent>({
        volume: ['Volume', text],
        node: ['Node', text],
        backup: ['Backup', text],
        fromVolume: ['FromVolume', text],
        convertTo: ['ConvertTo', text],
        labels: ['Labels', textMap],
        sizeBytes: ['SizeBytes', int64],
        limitBytes: ['LimitBytes', int64],
      }),
    ),
  ],
});

/** Routes that list the stored backups, and replace the content of volumes. Docker has no equivalent. */
export function volumeReplacementRoutes(deps: Deps): Route[] {
  return [
    ['GET /cluster/backups', (call) => backups(deps, call)],
    ['GET /cluster/volume-replacements', (call) => replacements(deps, call)],
    ['POST /cluster/volume-replacements', (call) => replace(deps, call)],
  ];
}

async function backups({ access }: Deps, { caller, query, signal }: Call): Promise<Reply> {
  const request = { volume: query.get('volume') ?? '', backup: query.get('backup') ?? '' };
  const { names, copiedAtMs } = await access.control(caller).listBackups(request, signal);
  return json(
    names
      .flatMap((name) => parseBackupName(name) ?? [])
      .map(
        ({ name, volume, node, atMs }): StoredBackupJson => ({
          Name: name,
          Volume: volume,
          Node: node,
          Time: new Date(atMs).toISOString(),
          ...(copiedAtMs !== undefined && { CopiedAt: new Date(copiedAtMs).toISOString() }),
        }),
      ),
  );
}

async function replacements({ access }: Deps, { caller, signal }: Call): Promise<Reply> {
  const { cluster } = await access.control(caller).getCluster(signal);
  return json((cluster?.volumeReplacements ?? []).map(replacementJson));
}

async function replace({ access, random }: Deps, call: Call): Promise<Reply> {
  const request = replacementRequest.decode(await call.json(), '');
  const named = { ...request, id: request.id || newId(random) };
  return json(
    replacementJson(await access.control(call.caller).replaceVolumes(named, call.signal)),
  );
}

export function replacementJson(replacement: VolumeReplacement): VolumeReplacementJson {
  const { id, phase, problem, warnings, volumes } = replacement;
  return {
    ID: id,
    Phase: phase,
    Progress: isOpenPhase(phase) ? replacementProgress(replacement) : '',
    Problem: problem,
    Warnings: warnings,
    Volumes: volumes.map((one) => ({
      Volume: one.volume,
      NodeID: one.nodeId,
      NodeName: one.nodeName,
      Backup: one.backup,
      PreviousNodeName: one.previousNodeName,
      SetAside: one.setAside,
    })),
  };
}
