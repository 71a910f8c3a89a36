// Gives each `VOLUME` of a service's image a named volume, because Compose keeps its data when it recreates a container.

import type { MountJson, ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { IMAGE_VOLUME_LABEL, STACK_LABEL } from '../../labels/names.ts';
import { databaseOfDirectory } from '../../model/service/databases.ts';
import { hasComposeLifecycle } from '../../model/service/lifecycle.ts';
import { startsDatabase } from '../../model/service/server-command.ts';
import { anonymousVolumeSource } from '../../model/volume/derived-volumes.ts';
import type { MeaningOf } from '../compose/meaning.ts';
import { hasTmpfsOptions } from '../compose/mount-options.ts';
import { hasOneTask } from '../compose/one-task.ts';
import { absolutePath } from '../compose/paths.ts';
import { mountsOf } from './bind-records.ts';
import { type ImageChoice, imageOf } from './image-choice.ts';
import type { ImageLookups, Problem } from './image-lookups.ts';
import type { SummaryLine } from './summary-line.ts';

/** The paths that an image declares, or why they are unknown. An empty problem causes no warning. */
type Declared = Readonly<{ paths: readonly string[] }> | Problem;

type Situation = Readonly<{
  meaningOf: MeaningOf;
  live: readonly ServiceSpecJson[];
  unbuilt: Pick<ReadonlySet<string>, 'has'>;
  /** The images that the services will run, by their names. The default is the image of the spec. */
  images: ReadonlyMap<string, ImageChoice>;
}>;

type Lines = Readonly<{ summary: readonly SummaryLine[]; notes: readonly string[] }>;
type Converted = Lines & Readonly<{ spec: ServiceSpecJson }>;
type Resolved = Lines & Readonly<{ services: readonly ServiceSpecJson[] }>;

const targetOf = ({ Target = '' }: MountJson) => absolutePath('/', Target);
const isOfImage = ({ VolumeOptions }: MountJson) =>
  VolumeOptions?.Labels?.[IMAGE_VOLUME_LABEL] !== undefined;

/** Adds the volumes of images to a stack. */
export class ImageVolumes {
  readonly #lookups: ImageLookups;
  readonly #stack: string;

  constructor(lookups: ImageLookups, stack: string) {
    this.#lookups = lookups;
    this.#stack = stack;
  }

  /** `unbuilt` has the keys of the services whose image the deployment is yet to build. */
  async resolve(
    services: readonly ServiceSpecJson[],
    { meaningOf, live, unbuilt, images }: Situation,
  ): Promise<Resolved> {
    const converted = await Promise.all(
      services.map(async (spec) => {
        const key = spec.Name.slice(this.#stack.length + 1);
        if (meaningOf(key) !== 'compose') return { spec, summary: [], notes: [] };
        const deployed = live.find(({ Name }) => Name === spec.Name);
        const image = images.get(spec.Name)?.image.name ?? imageOf(spec);
        const declared =
          unbuilt.has(key) && deployed === undefined
            ? { problem: '' }
            : await this.#declared(image, imageOf(deployed));
        // A new mount would replace the tasks of a service that has only been scaled down.
        const isNamedByNodes = hasComposeLifecycle(deployed?.Labels) && image === imageOf(deployed);
        return withImageVolumes(spec, this.#stack, declared, deployed, isNamedByNodes);
      }),
    );
    return {
      services: converted.map(({ spec }) => spec),
      summary: converted.flatMap(({ summary }) => summary),
      notes: converted.flatMap(({ notes }) => notes),
    };
  }

  async #declared(wanted: string, current: string): Promise<Declared> {
    const found = await this.#lookups.volumes(wanted);
    // The deployment that introduced the image has already reported the problem.
    return 'problem' in found && wanted === current ? { problem: '' } : found;
  }
}

/**
 * Returns the spec with a volume for each declared path at which the file mounts nothing. As with anonymous volumes, only
 * a service with one replica gets one, and it keeps the volume when it is scaled up. If the paths are unknown, the service
 * keeps the volumes that it has. The nodes keep any other volume of a replicated service once a task has written to it.
 */
function withImageVolumes(
  spec: ServiceSpecJson,
  stack: string,
  declared: Declared,
  live: ServiceSpecJson | undefined,
  isNamedByNodes: boolean,
): Converted {
  const { Name, Mode, TaskTemplate } = spec;
  const [summary, notes]: [SummaryLine[], string[]] = [[], []];
  const own = mountsOf(spec);
  const deployed = live === undefined ? [] : mountsOf(live);
  const earlier = deployed.filter(isOfImage);
  if ('problem' in declared && declared.problem !== '' && Mode.Replicated === undefined) {
    notes.push(
      `${Name}: cannot read its image, so a VOLUME of that image starts empty in every new task: ${declared.problem}`,
    );
  }
  const paths = 'paths' in declared ? declared.paths : earlier.map(targetOf);
  const targets = [...new Set(paths.map((path) => absolutePath('/', path)))]
    .filter((path) => path !== '/' && !own.some((mount) => targetOf(mount) === path))
    .sort();
  const added = targets.flatMap((Target): MountJson[] => {
    const Source = anonymousVolumeSource(stack, Name.slice(stack.length + 1), Target);
    const isDeployed = deployed.some((mount) => mount.Source === Source);
    if (databaseOfDirectory(Target) && isClientJob(spec)) return [];
    // The agent would expand a template in the path.
    if (Mode.Replicated === undefined || Target.includes('{{')) {
      notes.push(
        `${Name}: the VOLUME ${Target} of its image starts empty in every new task. To keep its data, mount a named volume there`,
      );
      return [];
    }
    if ((!hasOneTask(spec) || isNamedByNodes) && !isDeployed) return [];
    summary.push({
      text: `VOLUME ${Target} of the image of ${Name}: volume ${Source}`,
      entry: {
        heading: 'Kept in a volume, because the image declares one',
        item: `${Name}:${Target}`,
      },
      volume: Source,
      isDeployed,
    });
    const Labels = { [IMAGE_VOLUME_LABEL]: 'true', [STACK_LABEL]: stack };
    return [{ Type: 'volume', Source, Target, VolumeOptions: { Labels } }];
  });
  if (added.length === 0) return { spec, summary, notes };
  // Order the mounts as `readMounts` does, so that a running service compares equal to its Compose file.
  const Mounts = [
    ...own.filter((mount) => !hasTmpfsOptions(mount)),
    ...added,
    ...own.filter(hasTmpfsOptions),
  ];
  const ContainerSpec = { ...TaskTemplate.ContainerSpec, Mounts };
  const configs = stopFirstConfigs(spec);
  if (Object.keys(configs).length > 0) {
    notes.push(
      `${Name}: uses stop-first instead of start-first, because two tasks would write to the VOLUME ${added.map(targetOf).join(', ')} of its image. If that path has no data, mount a tmpfs there`,
    );
  }
  return {
    spec: { ...spec, ...configs, TaskTemplate: { ...TaskTemplate, ContainerSpec } },
    summary,
    notes,
  };
}

/** Reports whether a service is a job that starts no database server. Such a job, a dump for example, does not use the server's directory. */
function isClientJob(spec: ServiceSpecJson): boolean {
  if (spec.Mode.Replicated || spec.Mode.Global) return false;
  const { Command: command = [], Args: args = [] } = spec.TaskTemplate.ContainerSpec ?? {};
  return !startsDatabase({ image: imageOf(spec), command, args });
}

/** Returns the update and rollback configs that have the order start-first, with stop-first instead. */
function stopFirstConfigs(spec: ServiceSpecJson): Partial<ServiceSpecJson> {
  return Object.fromEntries(
    (['UpdateConfig', 'RollbackConfig'] as const)
      .filter((key) => spec[key]?.Order === 'start-first')
      .map((key) => [key, { ...spec[key], Order: 'stop-first' }]),
  );
}
