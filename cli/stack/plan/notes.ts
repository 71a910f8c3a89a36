import type { ResourcesJson, ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import { specInLabels } from '../../../shared/model/autoscale/labels.ts';
import { queueWarnings } from '../../../shared/model/autoscale/queue-warnings.ts';
import { reservationWarnings } from '../../../shared/model/service/reservation-warnings.ts';
import { labelWarnings } from '../../../shared/model/service/service-labels.ts';
import { noteText, warningsIn } from '../../../shared/project/compose/check.ts';
import {
  groupDiscoveryNotes,
  groupSuggestions,
  misspelledGroupNotes,
} from '../../../shared/project/resolve/availability-groups.ts';
import { staleImageNotes } from '../../../shared/project/resolve/built-images.ts';
import { separateCopyNotes } from '../../../shared/project/resolve/place-groups.ts';
import { socketNotes } from '../../../shared/project/resolve/socket-notes.ts';
import { printable } from '../../../shared/text/text.ts';
import { inform, warn } from '../../output/io/output.ts';
import { needsTranslation, serviceWorkload } from '../../traefik/workloads.ts';
import type { LoadedStack } from '../load/load.ts';
import { mergedNotes } from '../merged-lines.ts';

/** What the comparison with the cluster has found. */
type Compared = Readonly<{
  /** The names of the objects that the deployment changes. */
  changed: ReadonlySet<string>;
  ofFiles: readonly string[];
  ofOtherObjects: readonly string[];
}>;

export type Notes = Readonly<{
  notes: readonly string[];
  /** The notes that every deployment of a correct file has, with a topic that does not depend on line numbers. */
  standingNotes: ReadonlyMap<string, string>;
}>;

/** Returns the warnings that a deployment prints before its plan. */
export function notesOf(
  loaded: LoadedStack,
  { changed, ofFiles, ofOtherObjects }: Compared,
): Notes {
  const { stack, project, meanings, builds, specs } = loaded;
  const { services, storage } = loaded.wanted;
  const unbuilt = [...loaded.published].map(
    (name) => `${name} uses its image and is not built: to build it, deploy with --build`,
  );
  const sockets = socketNotes(services).map(printable);
  const traefik = traefikNotes(stack, services).map(printable);
  const notes = [
    ...warningsIn(project.notes),
    ...meanings.notes,
    ...staleImageNotes(project.tree, builds, meanings.meaningOf),
    ...unbuilt,
    ...ofFiles,
    ...storage.notes,
    ...separateCopyNotes(storage.separate, loaded.replication.names),
    ...sockets,
    ...traefik,
    ...groupSuggestions(stack, services, changed).map(printable),
    ...groupDiscoveryNotes(services, specs).map(printable),
    ...misspelledGroupNotes(services, specs).map(printable),
    ...ofOtherObjects,
    ...services.flatMap(serviceWarnings),
  ];
  if (!loaded.isBuilt && builds.length > 0)
    notes.push(
      `these services are built during deployment, so their images may change: ${builds.map(({ service }) => service).join(', ')}`,
    );
  const standingNotes = new Map([
    ...project.notes
      .filter(({ isStanding }) => isStanding)
      .map((note) => [noteText(note), `${note.path} ${note.text}`] as const),
    ...[...unbuilt, ...sockets, ...traefik].map((note) => [note, note] as const),
  ]);
  return { notes, standingNotes };
}

/** Prints the notes in their order, with the standing ones as advice. With `isMerged`, the warnings come last. */
export function printNotes(
  notes: readonly string[],
  standing: Notes['standingNotes'],
  isMerged: boolean,
): void {
  if (isMerged) {
    mergedNotes(notes.filter((note) => standing.has(note))).forEach(inform);
    mergedNotes(notes.filter((note) => !standing.has(note))).forEach(warn);
  } else for (const note of notes) (standing.has(note) ? inform : warn)(note);
}

function traefikNotes(stack: string, services: readonly ServiceSpecJson[]): string[] {
  const names = services
    .map(serviceWorkload)
    .filter(needsTranslation)
    .map(({ name }) => name);
  if (names.length === 0) return [];
  return [
    `Shoal's proxy does not read the Traefik labels of ${names.join(', ')}. Unless you run Traefik, add the equivalent routes that "shoal stack diff ${stack}" prints`,
  ];
}

function serviceWarnings({
  Name,
  Labels = {},
  TaskTemplate,
  UpdateConfig,
}: ServiceSpecJson): string[] {
  const { ContainerSpec, Resources } = TaskTemplate;
  return [
    ...labelWarnings(Labels, ContainerSpec?.Labels ?? {}),
    ...reservationWarnings(amountsOf(Resources?.Reservations), amountsOf(Resources?.Limits)),
    ...queueWarnings(specInLabels(Labels), ContainerSpec?.StopGracePeriod, UpdateConfig?.Order),
  ].map((warning) => `${Name}: ${warning}`);
}

function amountsOf({ NanoCPUs, MemoryBytes }: ResourcesJson = {}) {
  return { nanoCpus: NanoCPUs, memoryBytes: MemoryBytes };
}
