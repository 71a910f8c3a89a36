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
import { asCommitted, asDownloaded } from '../../shipped/committed.ts';
import { base64Of } from '../../text/base64.ts';
import { absolutePath } from '../compose/paths.ts';
import type { Step } from '../steps/steps.ts';
import { type BindUpdate, hasMoreReplicas, usersOfBind } from './bind-copies.ts';
import { type BindDecision, type BindFacts, isOfProject } from './bind-decisions.ts';
import { recordsOf } from './bind-records.ts';
import type { BindCopy, BindFiles, LocalFiles } from './client.ts';

/** The files of one source. `package` is absent if the services keep their current secret. */
export type Shipment = Readonly<{
  source: string;
  secret: string;
  package?: ShippedPackage;
  /** The files of a writable bind whose source is in the project. */
  entries?: readonly ShippedEntry[];
  /** The links that are omitted because they leave the source, as paths in the source. */
  omittedLinks?: readonly string[];
  /** The result of `withUpdate`. */
  update?: BindUpdate;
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
  if (kind !== 'volume') {
    const { entries: _, ...shipment } = await packed(request, context);
    return shipment;
  }
  const path = absolutePath(context.directory, source);
  const volume = bindVolumeName(context.stack, source);
  const { secret, services, databases } = usersOfBind(context.live, volume);
  const hasFiles = isOfProject({ source }) && context.files.exists(path);
  const kept = (notes: readonly string[]) => ({ source, secret: secret ?? '', notes });
  if (secret !== undefined && !hasFiles) return kept([]);

  try {
    const { entries, ...shipment } = await packed(request, context);
    return hasFiles ? { ...shipment, entries } : shipment;
  } catch (error) {
    if (secret === undefined || !isShoalError(error, 'invalid-argument')) throw error;
    // A database that has run locally often leaves a directory that is large or unreadable.
    if (databases.includes(CONTENT_PATH))
      return kept([`volume ${volume} keeps its files: ${messageOf(error)}`]);
    const update = {
      source,
      secret,
      deployed: secret,
      services,
      databases,
      addsReplicas: false,
      copies: [],
      unchecked: [],
    };
    return { ...kept([]), update: { ...update, problem: messageOf(error) } };
  }
}

/**
 * Compares the shipment of a writable bind with the nodes' copies of its volume. `services` are the specs with that shipment.
 * They keep their secret if no node would apply any file, so that a local database does not restart the deployed one.
 */
export async function withUpdate(
  shipment: Shipment,
  services: readonly ServiceSpecJson[],
  { stack, live, files }: Pick<Context, 'stack' | 'live' | 'files'>,
): Promise<Shipment> {
  const { source, secret, entries, notes } = shipment;
  if (entries === undefined || files.compare === undefined) return shipment;
  const volume = bindVolumeName(stack, source);
  const [before, { databases, ...after }] = [
    usersOfBind(live, volume),
    usersOfBind(services, volume),
  ];
  const found = await files.compare(
    { Source: source, Secret: secret, Databases: databases },
    entries,
  );
  const deployed = before.secret;
  const update = {
    ...found,
    source,
    secret,
    deployed,
    services: after.services,
    databases,
    addsReplicas: hasMoreReplicas(after.services, live, services),
  };
  const isFutile = ({ changes, conflicts }: BindCopy) =>
    changes === 0 &&
    conflicts.length > 0 &&
    conflicts.every(({ kind }) => kind === 'shipped-database');
  const relevant = found.copies.filter(({ isLeftover }) => !isLeftover);
  const isKept =
    relevant.length > 0 &&
    relevant.every(isFutile) &&
    found.unchecked.length === 0 &&
    [...after.subpaths].every((subpath) => before.subpaths.has(subpath));
  if (deployed === undefined || deployed === secret || !isKept) return { ...shipment, update };
  return { source, secret: deployed, notes, update: { ...update, secret: deployed } };
}

async function packed(
  { decision, mounted, hollow }: ShipmentRequest,
  context: Context,
): Promise<Shipment & Required<Pick<Shipment, 'entries'>>> {
  const { stack, directory, files } = context;
  const { source } = decision;
  const root = absolutePath(directory, source);
  const local: LocalFiles =
    isOfProject(decision) && files.exists(root)
      ? files.read(directory, root, hollow)
      : { entries: [emptyDirectory('')], notes: [], omittedLinks: [] };
  const paths = [...mounted, ...hollow].map((path) => below(root, path)).sort();
  const entries = withDirectories(local.entries, paths);
  const pack = (all: readonly ShippedEntry[]) => files.pack(all, `${stack} ${source}`);
  const secretOf = ({ version }: ShippedPackage) => `${stack}_bind.${version}`;
  const deployed = context.live
    .filter((spec) => recordsOf(spec).some((record) => record.source === source))
    .flatMap(({ TaskTemplate }) => TaskTemplate.ContainerSpec?.Secrets ?? []);
  const isDeployed = (one: ShippedPackage) =>
    deployed.some(({ SecretName }) => SecretName === secretOf(one));
  const [wanted = entries, ...equivalents] = (await files.shipsCommit?.())
    ? formsOfCommit(entries, local, decision.kind === 'volume')
    : [];
  let made = await pack(wanted);
  for (const equivalent of deployed.length > 0 ? equivalents : []) {
    if (isDeployed(made)) break;
    const other = await pack(equivalent);
    if (isDeployed(other)) made = other;
  }
  const more = local.notes.length - MAX_LISTED_NOTES;
  const notes = [
    ...local.notes.slice(0, MAX_LISTED_NOTES),
    ...(more > 0 ? [`${more} more files of ${source} are omitted or changed`] : []),
  ];
  const secret = secretOf(made);
  return { source, secret, package: made, entries, omittedLinks: local.omittedLinks, notes };
}

/**
 * Returns the files of a checkout in the form to ship, followed by the forms with a checkout's owners and modes. A service that
 * has the same files in one of those forms keeps them, so that it does not restart.
 */
function formsOfCommit(
  entries: readonly ShippedEntry[],
  { committed, entries: read }: LocalFiles,
  isWritable: boolean,
): (readonly ShippedEntry[])[] {
  // The service must also be able to write to the directories that the checkout lacks.
  const existing = new Set(committed === undefined ? [] : read.map(({ path }) => path));
  const added = entries.flatMap(({ path }) => (isWritable && !existing.has(path) ? path : []));
  const owned = new Set([...(committed ?? []), ...added]);
  if (owned.size === 0) return [entries];
  return [
    asCommitted(entries, owned, isWritable),
    entries,
    asDownloaded(entries, committed ?? new Set()),
  ];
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
