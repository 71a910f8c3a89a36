// Packs the files of the binds that are not host paths.

import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { FileJson } from '../../docker/api/swarm.ts';
import { isShoalError, messageOf } from '../../errors.ts';
import { SHIPPED_BLOB_LABEL, SHIPPED_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { below } from '../../model/volume/bind-paths.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import {
  CONTENT_PATH,
  emptyDirectory,
  parentOf,
  type ShippedEntry,
  type ShippedPackage,
} from '../../shipped/archive.ts';
import { base64Of } from '../../text/base64.ts';
import { absolutePath } from '../compose/paths.ts';
import type { Step } from '../steps/steps.ts';
import { type BindDecision, type BindFacts, isOfProject } from './bind-decisions.ts';
import { mountsOf } from './bind-records.ts';
import type { BindFiles } from './client.ts';

/** The files of one source. `package` is absent if the services keep their current secret. */
export type Shipment = Readonly<{
  source: string;
  secret: string;
  package?: ShippedPackage;
  notes: readonly string[];
}>;

export type ShipmentRequest = Readonly<{
  decision: BindDecision;
  /** The absolute paths in the source that containers mount, which are created if they are missing. */
  mounted: readonly string[];
  /** The absolute paths in the source whose content belongs to another volume. */
  hollow: readonly string[];
}>;

type Context = BindFacts & Readonly<{ live: readonly ServiceSpecJson[]; files: BindFiles }>;

const MAX_LISTED_NOTES = 5;

/** Reads and packs the files of a source. Throws ShoalError `invalid-argument` if they cannot be shipped. */
export async function shipmentOf(request: ShipmentRequest, context: Context): Promise<Shipment> {
  const { source, kind } = request.decision;
  const deployed = context.files.deployedSecret?.(source);
  if (deployed !== undefined) return { source, secret: deployed, notes: [] };
  if (kind !== 'volume') return packed(request, context);
  const path = absolutePath(context.directory, source);
  const volume = bindVolumeName(context.stack, source);
  const { secret, subpaths } = deployedSeed(context.live, volume);
  const hasFiles = isOfProject({ source }) && context.files.exists(path);
  const kept = (notes: readonly string[]) => ({ source, secret: secret ?? '', notes });
  if (secret !== undefined && !hasFiles) return kept([]);

  const statesOf = (state: string) =>
    (context.nodes ?? []).filter(({ Sources }) => (Sources[volume] ?? 'unknown') === state);
  const written = statesOf('written').map(({ Hostname }) => Hostname);
  let shipment: Shipment;
  try {
    shipment = await packed(request, context);
  } catch (error) {
    if (secret === undefined || !isShoalError(error, 'invalid-argument')) throw error;
    return kept([`volume ${volume} keeps its files: ${messageOf(error)}`]);
  }
  if (shipment.secret === secret || !hasFiles) return shipment;
  const isCertain = context.nodes !== undefined && statesOf('unknown').length === 0;
  if (written.length === 0) {
    if (isCertain || secret === undefined) return shipment;
    const note = `the changes to ${source} are not applied if a service has written to volume ${volume}`;
    return { ...shipment, notes: [...shipment.notes, note] };
  }
  const note = `the project's ${source} is not applied, because a service has written to volume ${volume} on ${written.join(', ')}. Change the data with "shoal cp". Files that deployments must update need their own source with :ro`;
  const needsNewPath = request.mounted.some(
    (each) => each !== path && !subpaths.has(`${CONTENT_PATH}/${below(path, each)}`),
  );
  // Do not restart the services for files that no node would apply.
  if (secret !== undefined && isCertain && !needsNewPath && statesOf('present').length === 0)
    return kept([note]);
  return { ...shipment, notes: [...shipment.notes, note] };
}

async function packed(
  { decision, mounted, hollow }: ShipmentRequest,
  { stack, directory, files }: Context,
): Promise<Shipment> {
  const { source } = decision;
  const root = absolutePath(directory, source);
  const local =
    isOfProject(decision) && files.exists(root)
      ? files.read(directory, root, hollow)
      : { entries: [emptyDirectory('')], notes: [] };
  const paths = [...mounted, ...hollow].map((path) => below(root, path)).sort();
  const made = await files.pack(withDirectories(local.entries, paths), `${stack} ${source}`);
  const more = local.notes.length - MAX_LISTED_NOTES;
  const notes = [
    ...local.notes.slice(0, MAX_LISTED_NOTES),
    ...(more > 0 ? [`${more} more files of ${source} are omitted or changed`] : []),
  ];
  return { source, secret: `${stack}_bind.${made.version}`, package: made, notes };
}

/** Adds a directory for each of the paths that is missing, unless a file or link is in its way. */
function withDirectories(
  entries: readonly ShippedEntry[],
  paths: readonly string[],
): ShippedEntry[] {
  const all = new Map(entries.map((entry) => [entry.path, entry]));
  const add = (path: string): void => {
    if (all.has(path)) return;
    add(parentOf(path));
    if (all.get(parentOf(path))?.type === 'directory') all.set(path, emptyDirectory(path));
  };
  for (const path of paths) add(path);
  return [...all.values()];
}

/** Returns the secret that deployed services have for a volume, and the paths in the volume that they mount. */
function deployedSeed(live: readonly ServiceSpecJson[], volume: string) {
  const uses = live.flatMap((spec) =>
    mountsOf(spec)
      .filter(({ Source }) => Source === volume)
      .map(({ Target, VolumeOptions }) => ({
        subpath: VolumeOptions?.Subpath,
        secret: spec.TaskTemplate.ContainerSpec?.Secrets?.find(({ File }) => File?.Name === Target),
      })),
  );
  return {
    secret: uses.find(({ secret }) => secret !== undefined)?.secret?.SecretName,
    subpaths: new Set(uses.map(({ subpath }) => subpath)),
  };
}

/** Returns the steps that create the secrets of shipments, except for those in `secrets`. */
export function shipmentCreations(
  stack: string,
  shipments: readonly Shipment[],
  secrets: readonly FileJson[],
): Step[] {
  return shipments.flatMap(({ source, secret: Name, package: made }): Step[] => {
    if (made === undefined || secrets.some(({ Spec }) => Spec.Name === Name)) return [];
    const Labels = {
      [STACK_LABEL]: stack,
      [SHIPPED_LABEL]: source,
      ...(made.blob && { [SHIPPED_BLOB_LABEL]: made.blob.digest }),
    };
    const Data = base64Of(made.value);
    return [{ kind: 'create-secret', name: Name, file: { Name, Labels, Data } }];
  });
}
