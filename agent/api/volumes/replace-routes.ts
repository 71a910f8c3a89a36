import { textMap } from '../../../shared/json/codec.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { COPY_PATHS } from '../../../shared/volumes/copy-protocol.ts';
import type { LocalVolumes } from '../../containers/volume/io/local-volumes.ts';
import type { VolumeArchives } from '../../containers/volume/io/volume-archives.ts';
import type { VolumeCopies } from '../../containers/volume/io/volume-copies.ts';
import { checkVolumeName } from '../../containers/volume/names.ts';
import { decompressed } from '../../image/io/decompress.ts';
import { type Call, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';

type Deps = Readonly<{
  copies: Pick<VolumeCopies, 'stage' | 'adopt' | 'swap'>;
  archives: Pick<VolumeArchives, 'unpackInto'>;
  volumes: Pick<LocalVolumes, 'recorded'>;
}>;

/** Returns the routes with which the leader replaces the content of a volume on this node. */
export function volumeReplaceRoutes(deps: Deps): Route[] {
  const swap = async (call: Call) => {
    const newName = call.query.get('setAside') ?? '';
    checkVolumeName(newName);
    return json(await deps.copies.swap(keyOf(call), newName));
  };
  return [
    [`POST ${COPY_PATHS.fill}`, (call) => fill(deps, call)],
    [`POST ${COPY_PATHS.swap}`, swap],
  ];
}

async function fill({ copies, archives, volumes }: Deps, call: Call): Promise<Reply> {
  const key = keyOf(call);
  const [from, labels] = [call.query.get('from'), call.query.get('labels')];
  let warnings: string[] = [];
  const transfer = async (stage: string, signal: AbortSignal) => {
    if (labels !== null)
      warnings = await archives.unpackInto(stage, decompressed(call.body()), signal);
    // The backup can be that of another stack's volume, so the present labels stay.
    const present = await volumes.recorded(key.name);
    return present?.labels ?? textMap.decode(parseJson(labels ?? '{}'), 'labels');
  };
  if (from) await copies.adopt(key, from);
  else await copies.stage(key, transfer, call.signal, labels === null);
  return json(warnings);
}

function keyOf({ query }: Call) {
  const name = query.get('volume') ?? '';
  checkVolumeName(name);
  return { name, copyId: query.get('copyId') ?? '' };
}
