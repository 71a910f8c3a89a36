// Connects the plan with what the managers report about a release.
import type { PlanFactsJson } from '../../docker/api/release.ts';
import type { ServiceSpecJson } from '../../docker/api/service-spec.ts';
import type { Facts, Transition } from './facts.ts';
import { type Finding, ofClass } from './findings.ts';
import { viewOfJson } from './json-view.ts';

/** Returns no facts for a manager that sends none. `networks` has the names of the networks by id. */
export function factsOfJson(
  json: PlanFactsJson | undefined,
  networks: ReadonlyMap<string, string>,
): Facts {
  if (json === undefined) return {};
  return {
    storage: new Map(Object.entries(json.Storage)),
    rotatedSecrets: new Set(json.RotatedSecrets),
    keptCounts: json.KeptCounts ?? [],
    deniedSources: json.DeniedSources ?? [],
    formerVolumes:
      json.FormerVolumes?.map(({ Service, Volume }) => ({ service: Service, volume: Volume })) ??
      [],
    volumeCopies: (json.VolumeCopies ?? []).map(
      ({ Service, Volume, NodeID, NodeName, Excluded = false }) => ({
        service: Service,
        volume: Volume,
        nodeId: NodeID,
        nodeName: NodeName,
        isExcluded: Excluded,
      }),
    ),
    keptVolumes: (json.KeptVolumes ?? []).map(({ Service, Source, Target, OfImage }) => ({
      service: Service,
      source: Source,
      target: Target,
      isOfImage: OfImage,
    })),
    keepsWrittenVolumes: json.KeepsWrittenVolumes ?? false,
    earlierSpecs: json.EarlierSpecs.map(({ Spec, Release, User = '' }) => ({
      spec: viewOfJson(Spec, networks),
      ...(Release !== undefined && { changedBy: { release: Release, user: User } }),
    })),
  };
}

/** Two versions of a stack's services, with the names of the networks by id and the managers' facts about them. */
export type SpecChange = Readonly<{
  before: readonly ServiceSpecJson[];
  after: readonly ServiceSpecJson[];
  networks: ReadonlyMap<string, string>;
  reported?: PlanFactsJson | undefined;
  keepsData?: Facts['keepsData'];
}>;

/** Returns the plan's views of two versions of a stack's services, sorted by name. */
export function specTransition(
  before: readonly ServiceSpecJson[],
  after: readonly ServiceSpecJson[],
  networks?: ReadonlyMap<string, string>,
): Transition {
  const views = (specs: readonly ServiceSpecJson[]) =>
    specs.map((one) => viewOfJson(one, networks)).sort((a, b) => (a.name < b.name ? -1 : 1));
  return { before: views(before), after: views(after) };
}

/**
 * Returns the findings that need `--allow-destructive`. With `allowsEmpty`, a rollback can replace data with a volume or a
 * bind source that is not known to have data of its own.
 */
export function refusedFindings(
  findings: readonly Finding[],
  { storage }: Facts,
  allowsEmpty: boolean,
): Finding[] {
  const startsEmpty = (finding: Finding) =>
    finding.code === 'data-replaced' &&
    finding.to.kind !== 'temporary' &&
    storage?.get(finding.to.name) !== 'written';
  return ofClass(findings, 'destructive').filter((one) => !(allowsEmpty && startsEmpty(one)));
}
