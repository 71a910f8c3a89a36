import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { printable } from '../../text/text.ts';
import type { MeaningOf } from '../compose/meaning.ts';
import { readStack, type Stack } from '../compose/stack.ts';
import { type Build, usersOfBuilds, withBuiltImages } from './built-images.ts';
import type { BindFiles, ClusterReader, Project } from './client.ts';
import { ImageVolumes } from './image-volumes.ts';
import { StackBinds, type StorageChange } from './stack-binds.ts';

export type ConvertedStack = Stack & Readonly<{ storage: StorageChange }>;

type Target = Readonly<{
  stack: string;
  /** The project's directory. */
  directory: string;
  files: BindFiles;
  /** False if a service whose image name is unchanged keeps its digest. */
  updatesImages: boolean;
}>;

type Conversion = Readonly<{
  meaningOf: MeaningOf;
  live: readonly ServiceSpecJson[];
  builds: readonly Build[];
  /** The image of each build, by service. */
  images: ReadonlyMap<string, string>;
  /** Whether the builds are yet to run, so that `images` has their previous results. */
  isUnbuilt: boolean;
  /** Validates the stack before anything is looked up. Throws PlaceError. */
  check?: (read: Stack) => Stack;
}>;

/** Converts projects to the objects of one stack, without changing the cluster. Conversions share their lookups. */
export class StackConverter {
  readonly #stack: string;
  readonly #binds: StackBinds;
  readonly #imageVolumes: ImageVolumes;

  constructor(api: ClusterReader, { stack, directory, files, updatesImages }: Target) {
    this.#stack = stack;
    this.#binds = new StackBinds(api, stack, directory, files);
    this.#imageVolumes = new ImageVolumes(api, stack, updatesImages);
  }

  /** Every step that depends on a meaning belongs here. */
  async convert(project: Project, conversion: Conversion): Promise<ConvertedStack> {
    const { meaningOf, live, builds, images, isUnbuilt, check = (read) => read } = conversion;
    const tree = withBuiltImages(project.tree, builds, images, meaningOf);
    const unbuilt = isUnbuilt ? usersOfBuilds(tree, images) : new Map();
    const read = project.reading(() => check(readStack(tree, this.#stack, meaningOf)));
    const { services, summary, notes } = await this.#imageVolumes.resolve(read.services, {
      meaningOf,
      unbuilt,
      live,
    });
    const { storage, ...bound } = await this.#binds.resolve(
      { ...read, services },
      project,
      meaningOf,
      live,
    );
    const lines = {
      summary: [...storage.summary, ...summary].map(printable),
      notes: [...storage.notes, ...notes].map(printable),
    };
    return { ...bound, storage: { ...storage, ...lines } };
  }
}
