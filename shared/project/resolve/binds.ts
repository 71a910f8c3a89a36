import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { NodeJson } from '../../docker/api/swarm.ts';
import { isWithin } from '../../model/volume/bind-paths.ts';
import { bindVolumeName } from '../../model/volume/derived-volumes.ts';
import type { MeaningOf } from '../compose/meaning.ts';
import { absolutePath, mountPathOf } from '../compose/paths.ts';
import { Entry } from '../compose/reader.ts';
import type { Stack } from '../compose/stack.ts';
import { withNamedVolumes } from './anonymous-volumes.ts';
import { type BindContents, contentOf, withOneCopy } from './bind-contents.ts';
import { usersOfBind } from './bind-copies.ts';
import {
  type BindDecision,
  type BindFacts,
  type BindSource,
  decideBinds,
  enclosingSources,
  hasVolume,
  isOfProject,
  isOnFileServer,
} from './bind-decisions.ts';
import { type BindRecord, recordsOf } from './bind-records.ts';
import { bindSourcesOf, sourcePathOf } from './bind-sources.ts';
import type { BindFiles, ClusterReader, Project } from './client.ts';
import {
  type Adoption,
  findExistingVolumes,
  type UnplacedVolume,
  withGroupVolumes,
} from './existing-volumes.ts';
import { withDataNodes } from './host-path-nodes.ts';
import { checkNamedNode, namedNodeOf, type Separate, withGroups } from './place-groups.ts';
import { type BindReplacements, volumesBelow, withBinds } from './replace-binds.ts';
import { sharingOf } from './sharing.ts';
import { type Shipment, type ShipmentRequest, shipmentOf, withUpdate } from './shipments.ts';
import { type FoundSources, lookUpSources } from './source-lookup.ts';
import type { SummaryLine } from './summary-line.ts';

/** The changes that a deployment makes for the binds and the shared storage of its services. */
export type StorageChange = Readonly<{
  shipments: readonly Shipment[];
  adoptions: readonly Adoption[];
  unplaced: readonly UnplacedVolume[];
  /** One line for each bind source and each group. */
  summary: readonly SummaryLine[];
  notes: readonly string[];
  /** The services that share storage, but cannot be a group. */
  separate: readonly Separate[];
}>;

type Resolved = Omit<StorageChange, 'adoptions' | 'unplaced' | 'separate'> &
  Readonly<{
    services: readonly ServiceSpecJson[];
    sources: readonly string[];
    contents: BindContents;
    remotePaths: readonly string[];
  }>;

const WITHOUT_BINDS: Omit<Resolved, 'services'> = {
  sources: [],
  contents: new Map(),
  remotePaths: [],
  shipments: [],
  summary: [],
  notes: [],
};

/**
 * Resolves the binds and the groups of a stack's services, without changing the cluster. A deployment converts its file
 * several times, so each lookup and each archive is computed once.
 */
export class StackBinds {
  readonly #engine: ClusterReader;
  readonly #stack: string;
  readonly #directory: string;
  readonly #files: BindFiles;
  readonly #lookups = new Map<string, Promise<FoundSources>>();
  readonly #shipments = new Map<string, Promise<Shipment>>();

  /** `directory` is the project's directory. */
  constructor(engine: ClusterReader, stack: string, directory: string, files: BindFiles) {
    this.#files = files;
    this.#engine = engine;
    this.#stack = stack;
    this.#directory = mountPathOf(directory);
  }

  /** Throws ShoalError `invalid-argument` if a bind cannot be provided. */
  async resolve(
    read: Stack,
    project: Pick<Project, 'tree' | 'relativeSources'>,
    meaningOf: MeaningOf,
    live: readonly ServiceSpecJson[],
  ): Promise<Stack & Readonly<{ storage: StorageChange }>> {
    const [stack, directory] = [this.#stack, this.#directory];
    const keyOf = (name: string) => name.slice(stack.length + 1);
    const isHeld = (name: string) => meaningOf(keyOf(name)) === 'swarm';
    const named = read.services
      .filter(({ Name }) => !isHeld(Name))
      .map((spec) => withNamedVolumes(spec, stack, live));
    const current = named.map(({ spec }) => spec);
    const existing = await findExistingVolumes(this.#engine, current, live, (names) =>
      this.#lookUp(names),
    );
    const { isRemote, exists: existsLocally } = this.#files;
    const inputs = { ...project, stack, directory, live, existsLocally, isRemote };
    const bound = await this.#binds(bindSourcesOf({ ...inputs, services: current }), current, live);
    const { contents, remotePaths } = bound;
    const services = read.services.map((spec) => {
      const [resolved, deployed] = [bound.services, live].map((specs) =>
        specs.find(({ Name }) => Name === spec.Name),
      );
      return resolved ? withOneCopy(resolved, deployed, contents) : spec;
    });
    const inFile = new Entry(project.tree, '').at('services');
    const joins = new Map(
      current.flatMap(({ Name }) => {
        const mode = inFile.at(keyOf(Name)).at('network_mode').value;
        const [, other] = /^service:(.+)/.exec(String(mode)) ?? [];
        return other === undefined ? [] : [[Name, `${stack}_${other}`] as const];
      }),
    );
    const describe = (volume: string) =>
      bound.sources.find((source) => bindVolumeName(stack, source) === volume) ??
      `volume ${volume}`;
    const groupInputs = { stack, services, live, joins, contents, remotePaths, isHeld, describe };
    const sets = sharingOf(groupInputs);
    const needsNodes = sets.length > 0 || namedNodeOf(services) !== undefined;
    const nodes = needsNodes ? await this.#engine.get<NodeJson[]>('/nodes') : [];
    checkNamedNode(services, nodes);
    const groups = withGroups(groupInputs, sets, nodes);
    const storage = {
      shipments: bound.shipments,
      adoptions: await withGroupVolumes(this.#engine, existing.adoptions, groups.services, live),
      unplaced: existing.unplaced,
      summary: [
        ...bound.summary,
        ...named.flatMap(({ summary }) => summary),
        ...existing.summary,
        ...groups.summary,
      ],
      notes: [...bound.notes, ...named.flatMap(({ notes }) => notes), ...existing.notes],
      separate: groups.separate,
    };
    return { ...read, services: groups.services, storage };
  }

  async #binds(
    sources: readonly BindSource[],
    services: readonly ServiceSpecJson[],
    live: readonly ServiceSpecJson[],
  ): Promise<Resolved> {
    const [stack, directory] = [this.#stack, this.#directory];
    if (sources.length === 0) return { ...WITHOUT_BINDS, services };
    const recorded = live.flatMap(recordsOf);
    const kept = sources
      .filter(({ isDeployed }) => isDeployed && this.#files.deployedSecret !== undefined)
      .filter(({ source }) => !recorded.some((record) => record.source === source))
      .map(({ source, path }): BindRecord => ({ source, kind: 'host', path }));
    const records = [...recorded, ...kept];
    const found = await this.#lookUp([
      ...[...sources, ...records].flatMap(({ source, path }) => [
        ...(path === undefined ? [] : [path]),
        bindVolumeName(stack, source),
      ]),
      ...sources.flatMap(enclosingSources).map((source) => bindVolumeName(stack, source)),
    ]);
    const facts = { stack, directory, records, nodes: found.Nodes };
    const decided = decideBinds(sources, facts);
    const decisions = await withDataNodes(this.#engine, sources, decided, facts);
    const byPath = new Map(sources.map(({ source, path }) => [path, decisions.get(source)]));
    const covered = [...byPath].flatMap(([path, its]) => (its?.kind === 'host' ? [] : path));
    // A volume stays part of a mounted directory, even if the file no longer names the volume's own source.
    const inner = records.filter(
      ({ kind, source }) =>
        kind === 'volume' &&
        covered.some((path) => isWithin(path, absolutePath(directory, source))),
    );
    const roots: BindDecision[] = [
      ...new Map([...decisions.values(), ...inner].map((it) => [it.source, it])).values(),
    ];
    const volumes = roots.filter(({ kind }) => kind === 'volume');
    const packed: Shipment[] = [];
    for (const decision of roots.filter(({ kind }) => kind !== 'host')) {
      const root = absolutePath(directory, decision.source);
      const request: ShipmentRequest = {
        decision,
        mounted: [...byPath].flatMap(([path, its]) =>
          its?.source === decision.source ? path : [],
        ),
        hollow: volumesBelow({ directory, volumes }, root, decision).map(({ path }) => path),
      };
      const ship = () => shipmentOf(request, { ...facts, live, files: this.#files });
      packed.push(await once(this.#shipments, request, ship));
    }
    const replacements: Omit<BindReplacements, 'secretOf'> = {
      stack,
      directory,
      volumes,
      decisionOf: (mount) => {
        const path = sourcePathOf(mount) ?? '';
        const decision = byPath.get(path);
        return decision && { path, decision };
      },
    };
    const servicesWith = (all: readonly Shipment[]) => {
      const secretOf = (source: string) => all.find((each) => each.source === source)?.secret ?? '';
      return services.map((spec) => withBinds(spec, { ...replacements, secretOf }));
    };
    const wanted = servicesWith(packed);
    const shipments = await Promise.all(
      packed.map((one) => {
        const key = [
          one.secret,
          ...[live, wanted].map((specs) => usersOfBind(specs, bindVolumeName(stack, one.source))),
        ];
        return once(this.#shipments, key, () =>
          withUpdate(one, wanted, { stack, live, files: this.#files }),
        );
      }),
    );
    const described = sources.flatMap((bind) => {
      const decision = decisions.get(bind.source);
      return decision === undefined ? [] : { bind, decision };
    });
    return {
      services: servicesWith(shipments),
      sources: volumes.map(({ source }) => source),
      contents: new Map(
        packed.map((one) => [
          bindVolumeName(stack, one.source),
          contentOf(one, facts, this.#files),
        ]),
      ),
      remotePaths: roots.flatMap(({ path }) =>
        path && isOnFileServer(facts.nodes, path) ? path : [],
      ),
      shipments,
      summary: described.map(({ bind, decision }) => ({
        ...textsOf(bind.source, decision, summaryOf(bind, decision, facts)),
        volume:
          decision.kind === 'volume' ? bindVolumeName(facts.stack, decision.source) : undefined,
        isDeployed: isAsDeployed(bind, decision, recorded),
      })),
      notes: [
        ...described.flatMap(({ bind, decision }) => notesOf(bind, decision, facts)),
        ...described.flatMap((one) => vanishedNotes(one, shipments, live)),
        ...uncheckedNotes(described, facts),
        ...shipments.flatMap(({ notes }) => notes),
      ],
    };
  }

  #lookUp(sources: readonly string[]): Promise<FoundSources> {
    const sorted = [...new Set(sources)].sort();
    return once(this.#lookups, sorted, () => lookUpSources(this.#engine, sorted));
  }
}

function once<T>(cache: Map<string, T>, input: unknown, compute: () => T): T {
  const key = JSON.stringify(input);
  const result = cache.get(key) ?? compute();
  cache.set(key, result);
  return result;
}

/** A host path that all nodes have is not recorded. */
function isAsDeployed(
  bind: BindSource,
  decision: BindDecision,
  recorded: readonly BindRecord[],
): boolean {
  const record = recorded.find(({ source }) => source === decision.source);
  if (record === undefined) return decision.kind === 'host' && bind.isDeployed;
  return record.kind === decision.kind && String(record.nodes) === String(decision.nodes);
}

function textsOf(item: string, { kind }: BindDecision, summary: string): SummaryLine {
  const text = `bind ${item}: ${summary}`;
  if (kind === 'host') return { text };
  const heading =
    kind === 'volume' ? `Kept in ${summary}` : summary.charAt(0).toUpperCase() + summary.slice(1);
  return { text, entry: { heading, item } };
}

function summaryOf(bind: BindSource, decision: BindDecision, facts: BindFacts): string {
  const { stack, nodes, records } = facts;
  if (decision.kind === 'host') {
    const names = decision.nodes?.map((id) => nodes?.find(({ ID }) => ID === id)?.Hostname ?? id);
    const created = decision.creates ? ', created if it is missing' : '';
    return `host path ${decision.path} on ${names?.sort().join(', ') ?? 'any node'}${created}`;
  }
  const hasFiles = isOfProject(bind) && bind.existsLocally;
  if (decision.kind === 'shipped')
    return hasFiles ? 'shipped from the project, read-only' : 'an empty read-only directory';
  const name = bindVolumeName(stack, decision.source);
  const volume = `volume ${name}`;
  if (decision.source !== bind.source) return `part of ${volume}, which holds ${decision.source}`;
  const isDeployed = records.some(
    ({ source, kind }) => source === bind.source && kind === 'volume',
  );
  if (nodes?.some(({ Sources }) => Sources[name] === 'written'))
    return `${volume}, which has written data`;
  if (isDeployed || hasVolume(facts, bind.source))
    return hasFiles ? `${volume}, which gets the project's changes` : volume;
  const start = `${volume}, which starts ${hasFiles ? "with the project's files" : 'empty'}`;
  // The volume can remain from a removed stack, on a node whose volumes are unknown.
  const isNew = nodes?.every(({ Sources }) => Sources[name] === 'missing') ?? false;
  return isNew ? start : `${start} if it is new`;
}

/** Names the new volumes whose source could be a directory with data on a node that is down. */
function uncheckedNotes(
  described: readonly Readonly<{ bind: BindSource; decision: BindDecision }>[],
  { nodes = [], records }: BindFacts,
): string[] {
  const down = nodes.flatMap(({ Down, Hostname }) => (Down ? Hostname : []));
  const paths = described
    .filter(({ decision }) => decision.kind === 'volume')
    .filter(({ decision }) => !records.some(({ source }) => source === decision.source))
    .map(({ bind }) => bind.path);
  if (down.length === 0 || paths.length === 0) return [];
  return [
    `nodes that are down were not checked for ${paths.join(', ')}. Any data that ${down.join(', ')} may have there is not used`,
  ];
}

const missingText = (source: string) =>
  `${source} does not exist in the project, so an empty directory is mounted in its place: correct the path, or create it`;

/** Warns if the deployed files of a read-only source are about to be replaced, because the project no longer has it. */
function vanishedNotes(
  { bind, decision }: Readonly<{ bind: BindSource; decision: BindDecision }>,
  shipments: readonly Shipment[],
  live: readonly ServiceSpecJson[],
): string[] {
  if (decision.kind !== 'shipped' || !isOfProject(bind) || bind.existsLocally) return [];
  const { secret } = shipments.find(({ source }) => source === decision.source) ?? {};
  const hasOtherFiles = (spec: ServiceSpecJson) =>
    recordsOf(spec).some(({ source }) => source === bind.source) &&
    !spec.TaskTemplate.ContainerSpec?.Secrets?.some(({ SecretName }) => SecretName === secret);
  return live.some(hasOtherFiles) ? [missingText(bind.source)] : [];
}

/** Matches a path whose extension suggests a file. */
const FILE_NAME = /([^/.]\.([a-z]\w{1,4}|sqlite3?|duckdb|properties)|\/\.env)$/i;

/** Warns about the new decisions that the user may not expect. */
function notesOf(bind: BindSource, decision: BindDecision, facts: BindFacts): string[] {
  const { source, path } = bind;
  const { kind, creates } = decision;
  const having = (facts.nodes ?? []).filter(({ Sources }) => Sources[path] === 'present');
  const isFileName = FILE_NAME.test(source);
  const holders = having.map(({ Hostname }) => Hostname).join(', ');
  if (kind === 'host') {
    if (decision.path !== undefined && decision.path !== path) {
      return [
        `${source} stays the host path ${decision.path}, where it was first deployed. To use ${path}, move the directory there on its node and deploy again`,
      ];
    }
    if (having.length > 0 && bind.isOnClient) {
      return [
        `${source} is the path ${path} on ${holders}, and your local files are not used. To deploy them, remove the service and deploy from a directory that no node has. To keep the node's files without this warning, write the absolute path`,
      ];
    }
    if (creates && isFileName && !bind.isDeployed)
      return [
        `${path} does not exist, so a directory is created there: if it is a file, create it first`,
      ];
    if (having.length > 0 || creates) return [];
    return bind.asksForHostPath && bind.holdsData && !bind.isDeployed
      ? [
          `${path} is created on the node of the first task, which then cannot move: to choose that node, add a placement constraint. To get a volume that moves, use the short syntax`,
        ]
      : [];
  }
  if (facts.records.some((record) => record.source === source)) return [];
  if (kind === 'shipped' && bind.isOnClient && having.length > 0) {
    return [
      `${source} is shipped from this computer, although ${path} also exists on ${holders}. To mount the node's files, remove the service and write the absolute path`,
    ];
  }
  if (isOfProject(bind)) {
    // A missing directory for data is normal, but a missing file or read-only source is usually a typo.
    if (bind.existsLocally || (bind.isWritable && !isFileName)) return [];
    // A task can have created the path in the volume around it.
    const isInOldVolume =
      hasVolume(facts, decision.source) ||
      facts.records.some((record) => record.source === decision.source);
    if (decision.source !== source && (!isFileName || isInOldVolume)) return [];
    return [missingText(source)];
  }
  const local = bind.existsLocally ? '. It is outside of the project, so it is not shipped' : '';
  const replacement = kind === 'volume' && !isFileName ? 'a volume' : 'an empty directory';
  return [`no node has the host path ${path}, so ${replacement} replaces it${local}`];
}
