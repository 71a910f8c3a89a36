import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { printable } from '../../text/text.ts';
import type { MeaningOf } from '../compose/meaning.ts';
import { parsePullPolicy } from '../compose/pull-policy.ts';
import { Entry, type Tree } from '../compose/reader.ts';
import { readStack, type Stack } from '../compose/stack.ts';
import { StackBinds, type StorageChange } from './binds.ts';
import { type Build, usersOfBuilds, withBuiltImages } from './built-images.ts';
import type { BindFiles, ClusterReader, Project } from './client.ts';
import { type ImageChoice, ImageChooser, type ImageRules } from './image-choice.ts';
import { ImageLookups } from './image-lookups.ts';
import { ImageVolumes } from './image-volumes.ts';
import { withLiveCounts } from './live-counts.ts';

export type ConvertedStack = Stack &
  Readonly<{
    storage: StorageChange;
    /** The image that each service gets, by its name. The specs still have the references of the file. */
    images: ReadonlyMap<string, ImageChoice>;
  }>;

type Target = Readonly<{
  stack: string;
  /** The project's directory. */
  directory: string;
  files: BindFiles;
  imageRules: ImageRules;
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
  readonly #imageRules: ImageRules;
  readonly #lookups: ImageLookups;
  readonly #imageVolumes: ImageVolumes;

  constructor(api: ClusterReader, { stack, directory, files, imageRules }: Target) {
    this.#stack = stack;
    this.#binds = new StackBinds(api, stack, directory, files);
    this.#imageRules = imageRules;
    this.#lookups = new ImageLookups(api);
    this.#imageVolumes = new ImageVolumes(this.#lookups, stack);
  }

  /** Every step that depends on a meaning belongs here. */
  async convert(project: Project, conversion: Conversion): Promise<ConvertedStack> {
    const { meaningOf, live, builds, images, isUnbuilt, check = (read) => read } = conversion;
    const tree = withBuiltImages(project.tree, builds, images, meaningOf);
    const unbuilt = isUnbuilt ? usersOfBuilds(tree, images) : new Map();
    const inFile = project.reading(() => check(readStack(tree, this.#stack, meaningOf)));
    // The number of replicas decides about volumes and placement groups.
    const { stack: read, notes: countNotes } = withLiveCounts(inFile, live);
    const chosen = await this.#chooseImages(
      read.services,
      tree,
      usersOfBuilds(tree, images),
      conversion,
    );
    const { services, summary, notes } = await this.#imageVolumes.resolve(read.services, {
      images: chosen,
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
      summary: [...storage.summary, ...summary].map((line) => ({
        ...line,
        text: printable(line.text),
      })),
      notes: [...storage.notes, ...notes, ...countNotes].map(printable),
    };
    return { ...bound, storage: { ...storage, ...lines }, images: chosen };
  }

  /** `built` has the keys of the services that run a build of the file, to which no pull policy applies. */
  async #chooseImages(
    services: readonly ServiceSpecJson[],
    tree: Tree,
    built: ReadonlyMap<string, string>,
    { live, isUnbuilt }: Conversion,
  ): Promise<ReadonlyMap<string, ImageChoice>> {
    const rules = this.#imageRules;
    const ofFile = new ImageChooser(this.#lookups, rules, live);
    const ofBuilds = new ImageChooser(
      this.#lookups,
      { resolve: isUnbuilt ? 'never' : rules.resolve },
      live,
    );
    const choices = services.map(async (spec) => {
      const key = spec.Name.slice(this.#stack.length + 1);
      const policy = new Entry(tree, '').at('services').at(key).at('pull_policy').value;
      const choice = built.has(key)
        ? ofBuilds.choose(spec, 'always')
        : ofFile.choose(spec, parsePullPolicy(policy));
      return [spec.Name, await choice] as const;
    });
    return new Map(await Promise.all(choices));
  }
}
