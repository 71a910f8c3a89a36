import { textMap } from '../../../shared/json/codec.ts';
import { parseJson } from '../../../shared/json/fields.ts';
import { COPY_PATHS } from '../../../shared/volumes/copy-protocol.ts';
import type { LocalVolumes } from '../../containers/volume/io/local-volumes.ts';
import { StagedDirectory } from '../../containers/volume/io/staged-directory.ts';
import { layoutOf, type VolumeArchives } from '../../containers/volume/io/volume-archives.ts';
import type { VolumeCopies } from '../../containers/volume/io/volume-copies.ts';
import { checkVolumeName } from '../../containers/volume/names.ts';
import { decompressed } from '../../image/io/decompress.ts';
import { type Call, json, type Reply } from '../http/http.ts';
import type { Route } from '../http/router.ts';
import type { ClaimedPath } from './carry-routes.ts';

type Deps = Readonly<{
  copies: Pick<VolumeCopies, 'stage' | 'adopt' | 'swap' | 'setAsideConverted'>;
  archives: Pick<VolumeArchives, 'unpackInto'>;
  volumes: Pick<LocalVolumes, 'recorded'>;
  claimedPath: ClaimedPath;
}>;

/** Returns the routes with which the leader replaces the content of a volume on this node. */
export function volumeReplaceRoutes(deps: Deps): Route[] {
  const { copies } = deps;
  return [
    [
      `POST ${COPY_PATHS.fill}`,
      (call) => (call.query.has('into') ? fillReplicated : fill)(deps, call),
    ],
    [
      `POST ${COPY_PATHS.swap}`,
      async (call) => json(await copies.swap(keyOf(call), newNameOf(call))),
    ],
    [
      `POST ${COPY_PATHS.setAside}`,
      async (call) => json(await copies.setAsideConverted(keyOf(call).name, newNameOf(call))),
    ],
  ];
}

async function fill({ copies, archives, volumes }: Deps, call: Call): Promise<Reply> {
  const key = keyOf(call);
  const [from, labels] = [call.query.get('from'), call.query.get('labels')];
  let warnings: string[] = [];
  const transfer = async (stage: string, signal: AbortSignal) => {
    if (labels !== null)
      warnings = await archives.unpackInto(
        stage,
        decompressed(call.body()),
        signal,
        layoutOf(call.query),
      );
    // The backup can be that of another stack's volume, so the present labels stay.
    const present = await volumes.recorded(key.name);
    return present?.labels ?? textMap.decode(parseJson(labels ?? '{}'), 'labels');
  };
  if (from) await copies.adopt(key, from);
  else await copies.stage(key, transfer, call.signal, labels === null);
  return json(warnings);
}

/** One rename puts the files in place, so a repeated call never finds a part of them. */
async function fillReplicated({ archives, claimedPath }: Deps, call: Call): Promise<Reply> {
  const { query, signal } = call;
  const path = await claimedPath(query.get('into') ?? '', signal);
  const staged = new StagedDirectory(path, keyOf(call).copyId);
  let warnings: string[] = [];
  if (!(await staged.isFinished(signal)))
    warnings = await archives.unpackInto(
      await staged.begin(signal),
      decompressed(call.body()),
      signal,
      layoutOf(query),
    );
  await staged.place('-unused', signal);
  return json(warnings);
}

function newNameOf({ query }: Call): string {
  const name = query.get('setAside') ?? '';
  checkVolumeName(name);
  return name;
}

function keyOf({ query }: Call) {
  const name = query.get('volume') ?? '';
  checkVolumeName(name);
  return { name, copyId: query.get('copyId') ?? '' };
}
