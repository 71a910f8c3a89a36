import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import { isShoalError, messageOf } from '../../errors.ts';
import { SHIPPED_LABEL } from '../../labels/names.ts';
import { sameValue } from '../../model/equal.ts';
import { isShipmentName } from '../../model/secret/versions.ts';
import { emptyDirectory } from '../../shipped/archive.ts';
import { refusalsIn, warningsIn } from '../compose/check.ts';
import { type MeaningOf, meaningOfSpec, writableMeanings } from '../compose/meaning.ts';
import { absolutePath, mountPathOf } from '../compose/paths.ts';
import type { PullPolicy } from '../compose/pull-policy.ts';
import type { Need, NetworkBody, Stack } from '../compose/stack.ts';
import type { Finding } from '../plan/findings.ts';
import { findingText } from '../plan/text.ts';
import { recordsOf } from '../resolve/bind-records.ts';
import type { BindFiles, Project } from '../resolve/client.ts';
import { type ConvertedStack, StackConverter } from '../resolve/converter.ts';
import { namesOfFiles, withFileVersions } from '../resolve/desired-files.ts';
import { networkDifferences } from '../resolve/existing-networks.ts';
import type { Adoption } from '../resolve/existing-volumes.ts';
import type { ContentVersion } from '../resolve/file-version.ts';
import { imageOf, withChosenImage } from '../resolve/image-choice.ts';
import { ImageLookups } from '../resolve/image-lookups.ts';
import { withLiveSettings } from '../resolve/live-settings.ts';
import { separateCopyNotes } from '../resolve/place-groups.ts';
import { publishedServices, withoutBuilds } from '../resolve/published-images.ts';
import { replicationSteps } from '../resolve/replication.ts';
import { shipmentCreations } from '../resolve/shipments.ts';
import { skippedImage } from '../resolve/skipped-inputs.ts';
import { socketNotes } from '../resolve/socket-notes.ts';
import type { SummaryLine } from '../resolve/summary-line.ts';
import { volumeDriverRefusals } from '../resolve/volume-drivers.ts';
import type { ClusterApi } from '../steps/apply.ts';
import { type DifferenceLine, specDifference } from '../steps/io/difference.ts';
import { MAX_SOURCE_BYTES, sourceBytes } from '../steps/release-limits.ts';
import type { Step } from '../steps/steps.ts';
import { volumeSteps } from '../steps/volume-steps.ts';
import { generationFindings } from '../values/findings.ts';
import type { Generation } from '../values/generation.ts';
import { randomValue } from '../values/io/random-value.ts';
import { readValues, type StoredValues } from '../values/stored.ts';
import type { Format } from '../values/x-generate.ts';
import { unappliedRefusals } from '../verdict/inputs.ts';
import type { Deployed } from './deployed.ts';
import { buildErrors, keptBuilds } from './edit-builds.ts';
import { editedFiles, type Version } from './edit-files.ts';
import { pendingSpecs, serviceSteps } from './edit-steps.ts';
import { readSource } from './read-source.ts';
import type { Source } from './source.ts';
import { completeSource, unchangedValues, withStoredContents } from './stored-values.ts';
import { sourceUses } from './variable-uses.ts';

/** The hashes that name secrets. The CLI computes the same values with Node's modules. */
export type Hashes = Pick<BindFiles, 'pack'> & Readonly<{ contentVersion: ContentVersion }>;

export type PreparedEdit = Readonly<{
  stack: string;
  /** The number of the newest release when the edit was prepared, or 0. */
  afterRelease?: number;
  steps: readonly Step[];
  /** The services that must be ready. */
  services: readonly string[];
  needs: readonly Need[];
  adoptions: readonly Adoption[];
  /** The values of `x-generate` to store first. */
  pendingValues?: Generation['pending'];
  /** The findings that do not follow from the services. */
  valueFindings?: readonly Finding[];
  /** The variables that the files use without a value and without a default. */
  unsetVariables: readonly string[];
  /** The source to store. */
  source: Source;
  /** The cluster volumes that the files declare as their own. */
  ownVolumes: readonly string[];
  /** The stack's services before and after the steps, and the names of the networks by id. */
  specs: Readonly<Record<'before' | 'after', readonly ServiceSpecJson[]>>;
  networks: ReadonlyMap<string, string>;
  difference: readonly DifferenceLine[];
  /** Describes the effect on binds and volumes. */
  summary: readonly SummaryLine[];
  notes: readonly string[];
}>;

export type EditResult = Readonly<{
  /** Absent if there are errors. */
  edit?: PreparedEdit;
  errors: readonly string[];
  /** The names of the files that the errors ask for. */
  missingFiles: readonly string[];
}>;

/** Computes the steps for the edits of one stack. It caches what it looks up, so it serves one state of the cluster. */
export class EditPreparer {
  readonly #api: ClusterApi;
  readonly #hashes: Hashes;
  readonly #deployed: Deployed;
  readonly #base: Source | undefined;
  readonly #pending: readonly ServiceSpecJson[];
  /** The last known spec of each service that is running or part of the release. */
  readonly #specs: readonly ServiceSpecJson[];
  readonly #lookups: ImageLookups;
  #converter: StackConverter | undefined;
  #values: StoredValues | undefined;
  #generated: Generation['values'] = {};
  /** The drawn values by name and format, so that all previews of a draft agree. */
  readonly #drawn = new Map<string, string>();

  /** `base` is the source before the edit. It is undefined for a new stack. `values` replace the stack's stored values. */
  constructor(
    api: ClusterApi,
    hashes: Hashes,
    deployed: Deployed,
    base: Source | undefined,
    values?: StoredValues,
  ) {
    this.#values = values;
    this.#api = api;
    this.#lookups = new ImageLookups(api);
    this.#hashes = hashes;
    this.#deployed = deployed;
    this.#base = base;
    const isStored = base !== undefined && base === deployed.stored;
    this.#pending = isStored ? pendingSpecs(deployed) : [];
    const recorded = isStored
      ? (deployed.release?.Services ?? []).flatMap(({ Spec }) => Spec ?? [])
      : [];
    const all = [...recorded, ...deployed.live, ...this.#pending];
    this.#specs = [...new Map(all.map((spec) => [spec.Name, spec])).values()];
  }

  async prepare(source: Source): Promise<EditResult> {
    // Messages name files as the editor does.
    const prefix = absolutePath(source.Directory, 'x').slice(0, -1);
    const shown = (text: string) => (prefix === '/' ? text : text.replaceAll(prefix, ''));
    try {
      const { edit, errors, missingFiles } = await this.#prepare(source);
      return {
        ...(edit && { edit: { ...edit, notes: edit.notes.map(shown) } }),
        errors: errors.map(shown),
        missingFiles,
      };
    } catch (error) {
      if (!isShoalError(error, 'invalid-argument') && !isShoalError(error, 'failed-precondition'))
        throw error;
      return { errors: shown(messageOf(error)).split('\n'), missingFiles: [] };
    }
  }

  /** Returns the names of the stack's stored and generated variables, once `prepare` has read them. */
  storedNames(): string[] {
    return Object.keys({ ...this.#values?.Variables, ...this.#generated });
  }

  async #prepare(draft: Source): Promise<EditResult> {
    const { stack, files: objects } = this.#deployed;
    this.#values ??= await readValues(this.#api, stack);
    const values = this.#values;
    const { source, generation, notes } = completeSource(
      draft,
      this.#base,
      values,
      { stack, meaningOf: this.#meaningOf(draft) },
      (format, name) => this.#draw(format, name),
    );
    this.#generated = generation.values;
    const base = this.#base && (await this.#read(this.#base, unchangedValues(this.#base, values)));
    if (base && base.errors.length > 0) {
      const errors = base.errors.map((error) => `the deployed file cannot be read: ${error}`);
      return { errors, missingFiles: [] };
    }
    const [old, read] = [base?.version, await this.#read(source, values, generation.values)];
    const edited = read.version;
    const context = { objects, specs: this.#specs, contentVersion: this.#hashes.contentVersion };
    const files = edited && (await editedFiles(old, edited, context));
    const errors = [
      ...read.errors,
      ...refusalsIn(edited?.project.notes ?? []),
      ...(edited ? buildErrors(old?.project, edited.project) : []),
      ...(files?.errors ?? []),
      ...(sourceBytes(source) > MAX_SOURCE_BYTES
        ? [`the files and variables exceed ${MAX_SOURCE_BYTES >> 10} KiB`]
        : []),
    ];
    if (!edited || !files || errors.length > 0) {
      const isNamed = (name: string) => errors.some((error) => error.includes(name));
      return {
        errors,
        missingFiles: [...read.missingFiles, ...(files?.missingFiles ?? [])].filter(isNamed),
      };
    }

    const before = old && (await this.#convert(old, files.before));
    const after = await this.#convert(edited, files.after);
    // A generated file lacks the settings of its networks, so only the edited ones are requests.
    const isRequested = (network: NetworkBody) =>
      !source.Generated || !before?.networks.some((one) => sameValue(one, network));
    const networks = networkDifferences(
      after.networks.filter(isRequested),
      this.#deployed.existingNetworks,
    );
    const pinned = this.#withDigests(before, after, edited.project);
    const services = serviceSteps(
      this.#deployed,
      this.#pending,
      [before, pinned],
      this.#meaningOf(source),
    );
    const refusals = [
      ...services.errors,
      ...networks.refusals,
      ...volumeDriverRefusals(this.#deployed.live, services.specs),
      ...imageRefusals(before, after),
    ];
    if (refusals.length > 0) return { errors: refusals, missingFiles: [] };
    const volumes = volumeSteps(after.volumes, this.#deployed.volumes);
    const { live } = this.#deployed;
    const replicated = { stack, project: edited.project, services: after.services, live };
    const replication = await replicationSteps(this.#api, replicated);
    if (replication.conversions.length > 0) {
      const converted = replication.conversions.map(({ Volume }) => Volume).join(', ');
      const error = `the dashboard cannot convert ${converted} for x-replicate: use "shoal deploy"`;
      return { errors: [error], missingFiles: [] };
    }
    const names = after.services
      .map(({ Name }) => Name)
      .filter((name) => services.specs.some(({ Name }) => Name === name));
    const needs = after.needs.filter(
      ({ service, on }) => names.includes(service) && names.includes(on),
    );
    const isNew = (lines: (one: ConvertedStack) => readonly string[]) =>
      lines(after).filter((line) => !(before ? lines(before) : []).includes(line));
    const edit: PreparedEdit = {
      stack,
      afterRelease: this.#deployed.newest?.Number ?? 0,
      steps: [
        ...files.steps,
        ...shipmentCreations(stack, after.storage.shipments, objects.secret).filter(({ name }) =>
          services.specs.flatMap(namesOfFiles).includes(`secret ${name}`),
        ),
        ...volumes.steps,
        ...replication.steps,
        ...services.steps,
      ],
      services: names,
      needs,
      adoptions: after.storage.adoptions,
      pendingValues: generation.pending,
      valueFindings: await generationFindings(this.#api, generation, {
        stack,
        services: edited.stack.services,
        files: files.contents,
      }),
      unsetVariables: edited.project.unsetVariables ?? [],
      source: withFileKinds(source, read.composeFiles),
      ownVolumes: after.volumes.map(({ Name }) => Name),
      specs: { before: this.#deployed.live, after: services.specs },
      networks: this.#deployed.networks,
      difference: specDifference(
        this.#deployed.live.map(withoutShipments),
        services.specs.map(withoutShipments),
        stack,
        this.#deployed.networks,
        [source, this.#deployed.stored].flatMap(sourceUses),
      ),
      summary: after.storage.summary.filter(
        ({ text }) => !before?.storage.summary.some((line) => line.text === text),
      ),
      notes: [
        ...warningsIn(edited.project.notes),
        ...networks.notes,
        ...notes,
        ...isNew(({ storage }) => storage.notes),
        ...isNew(({ storage }) => separateCopyNotes(storage.separate, replication.names)),
        ...isNew(missingFileNotes),
        ...isNew((one) => socketNotes(one.services)),
        ...volumes.notes,
        ...replication.findings.map(findingText),
        ...services.notes,
        ...this.#clusterNotes(edited.project),
      ],
    };
    return { edit, errors: [], missingFiles: [] };
  }

  #clusterNotes(project: Project): string[] {
    const { stack, release } = this.#deployed;
    const rolledBack = release?.RolledBack ?? [];
    const pending = this.#pending
      .flatMap(({ Name }) => (rolledBack.includes(Name) ? [] : Name))
      .join(', ');
    const built = keptBuilds(project, stack, this.#specs)
      .builds.map(({ service }) => service)
      .join(', ');
    const notes = [
      pending &&
        `release ${release?.Number} has not applied its changes to ${pending}, so they are included`,
      built &&
        `these services keep their built images, also if you change a build argument: ${built}`,
    ];
    return notes.filter(Boolean);
  }

  /** An existing service keeps the meaning with which its file was written. */
  #meaningOf({ Generated }: Source): MeaningOf {
    const { stack } = this.#deployed;
    return (key) => {
      const spec = this.#specs.find(({ Name }) => Name === `${stack}_${key}`);
      if (spec === undefined) return 'compose';
      return Generated ? writableMeanings([spec], stack)(key) : meaningOfSpec(spec);
    };
  }

  #draw(format: Format, name: string): string {
    const key = `${name} ${format.kind} ${format.size}`;
    const value = this.#drawn.get(key) ?? randomValue(format);
    this.#drawn.set(key, value);
    return value;
  }

  async #read(source: Source, values: StoredValues, generated?: Generation['values']) {
    const { stack } = this.#deployed;
    const { valid, ...rest } = readSource(source, { stack, meaningOf: this.#meaningOf(source) });
    if (valid === undefined) return { ...rest, version: undefined };
    const exists = (image: string, policy: PullPolicy | undefined) =>
      this.#lookups.exists(image, policy);
    const published = await publishedServices(valid.project, stack, this.#specs, exists);
    const version: Version = {
      source,
      stack: valid.stack,
      project: withStoredContents(
        withoutBuilds(valid.project, published),
        source,
        values,
        generated,
      ),
    };
    return { ...rest, version };
  }

  async #convert(
    { source, project }: Version,
    versions: ReadonlyMap<string, string>,
  ): Promise<ConvertedStack> {
    const { stack } = this.#deployed;
    const live = this.#specs;
    const directory = source.Directory;
    this.#converter ??= new StackConverter(this.#api, {
      stack,
      directory,
      files: this.#bindFiles(directory),
      imageRules: { resolve: 'changed' },
    });
    const conversion = {
      ...keptBuilds(project, stack, live),
      meaningOf: this.#meaningOf(source),
      live,
      isUnbuilt: false,
    };
    const converted = await this.#converter.convert(project, conversion);
    return {
      ...converted,
      ...withLiveSettings(withFileVersions(converted, versions), live),
    };
  }

  /** Returns a project directory that has the deployed bind sources, and no other files. */
  #bindFiles(directory: string): BindFiles {
    const inUse = this.#specs.flatMap(namesOfFiles);
    const paths = this.#specs
      .flatMap(recordsOf)
      .filter(({ kind }) => kind === 'shipped')
      .map(({ source }) => absolutePath(mountPathOf(directory), source));
    return {
      isRemote: false,
      exists: (path) => paths.includes(path),
      read: () => ({ entries: [emptyDirectory('')], notes: [], omittedLinks: [] }),
      pack: this.#hashes.pack,
      deployedSecret: (source) =>
        this.#deployed.files.secret.find(
          ({ Spec }) =>
            Spec.Labels?.[SHIPPED_LABEL] === source && inUse.includes(`secret ${Spec.Name}`),
        )?.Spec.Name,
    };
  }

  /** Pins the images that the edit introduces. The other services keep their digests. */
  #withDigests(before: Stack | undefined, after: ConvertedStack, project: Project): Stack {
    const built = [...keptBuilds(project, this.#deployed.stack, this.#specs).images.values()];
    const services = after.services.map((spec) => {
      return keepsImage(before, spec) || built.includes(imageOf(spec))
        ? spec
        : withChosenImage(spec, after.images.get(spec.Name));
    });
    return { ...after, services };
  }
}

function keepsImage(before: Stack | undefined, spec: ServiceSpecJson): boolean {
  return imageOf(spec) === imageOf(before?.services.find(({ Name }) => Name === spec.Name));
}

/** Returns a refusal for each image that an edit introduces, and that could not be looked up. */
function imageRefusals(before: Stack | undefined, { services, images }: ConvertedStack): string[] {
  const remedies = { login: '', withoutLookup: 'set pull_policy: missing' };
  const inputs = services.flatMap((spec) => {
    const choice = keepsImage(before, spec) ? undefined : images.get(spec.Name);
    return (choice && skippedImage(spec.Name, choice, true, remedies)) ?? [];
  });
  return unappliedRefusals(inputs);
}

/** Removes the generated secrets that hold the files of binds. */
function withoutShipments(spec: ServiceSpecJson): ServiceSpecJson {
  const { ContainerSpec: container } = spec.TaskTemplate;
  if (container?.Secrets === undefined) return spec;
  const Secrets = container.Secrets.filter(({ SecretName = '' }) => !isShipmentName(SecretName));
  return {
    ...spec,
    TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: { ...container, Secrets } },
  };
}

/** Warns about the read-only sources that the dashboard has no files for. */
function missingFileNotes({ services, storage }: ConvertedStack): string[] {
  const shipped = services.flatMap(recordsOf).filter(({ kind }) => kind === 'shipped');
  return storage.shipments
    .filter(
      (each) => each.package !== undefined && shipped.some(({ source }) => source === each.source),
    )
    .map(
      ({ source }) =>
        `${source} is mounted as an empty directory, because the dashboard cannot ship files: use "shoal deploy", or a config with inline content`,
    );
}

/** Moves each file to the part of the source that protects it. Only Compose files are stored outside of the secret. */
function withFileKinds(source: Source, composeFiles: ReadonlySet<string>): Source {
  const all = Object.entries({ ...source.EnvFiles, ...source.Files });
  const part = (isCompose: boolean) =>
    Object.fromEntries(all.filter(([name]) => composeFiles.has(name) === isCompose));
  return { ...source, Files: part(true), EnvFiles: part(false) };
}
