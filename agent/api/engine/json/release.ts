import type {
  AddressResultJson,
  InputResultJson,
  PlanFactsJson,
  ReleaseJson,
  ResultSeverity,
  StackSourceJson,
  VerdictJson,
} from '../../../../shared/docker/api/release.ts';
import type { ServiceSpecJson } from '../../../../shared/docker/api/service-spec.ts';
import {
  type EnvFileNames,
  type InputResult,
  Release,
  type ReleaseNeed,
  ReleaseSource,
  type ReleaseVerdict,
  type VolumeConversion,
} from '../../../../shared/gen/shoal/v1/objects.ts';
import type {
  FileVariable,
  PlanFacts,
  ReleaseStatus,
  ServiceChange,
  ServicePath,
  SourceValues,
  StackSource,
} from '../../../../shared/gen/shoal/v1/releases.ts';
import {
  exact,
  flag,
  list,
  maybe,
  text,
  textMap,
  texts,
  uint64,
  via,
} from '../../../../shared/json/codec.ts';
import { visitJson } from './http-routes.ts';
import { rfc3339 } from './meta.ts';
import { serviceSpec } from './service.ts';
import { shownSpec } from './service-defaults.ts';

export type ChangeBody = ServiceChange & { registryAuth: string };

const change = exact<ChangeBody>({
  action: ['Action', text],
  name: ['Name', text],
  spec: ['Spec', maybe(serviceSpec)],
  registryAuth: ['RegistryAuth', text],
});

const need = exact<ReleaseNeed>({
  service: ['Service', text],
  on: ['On', text],
  until: ['Until', text],
  isOptional: ['Optional', flag],
});

const conversion = via(
  exact<Omit<VolumeConversion, 'replacementId'>>({
    volume: ['Volume', text],
    convertTo: ['ConvertTo', text],
    labels: ['Labels', textMap],
    sizeBytes: ['SizeBytes', uint64],
    limitBytes: ['LimitBytes', uint64],
  }),
  (one): VolumeConversion => ({ ...one, replacementId: '' }),
  (one) => one,
);

const skippedInput = via(
  exact<Omit<InputResult, 'severity'>>({
    service: ['Service', text],
    kind: ['Kind', text],
    names: ['Names', texts],
    result: ['Result', text],
    reason: ['Reason', text],
  }),
  (one): InputResult => ({ ...one, severity: '' }),
  (one) => one,
);

const sourceValues = exact<SourceValues>({
  stored: ['Stored', textMap],
  digests: ['Digests', textMap],
  defaults: ['Defaults', text],
  listFiles: ['ListFiles', texts],
  overrides: [
    'Overrides',
    list(exact<FileVariable>({ file: ['File', text], name: ['Name', text] })),
  ],
});

type SourceBody = Omit<ReleaseSource, 'secretId'> & Omit<StackSource, 'files'>;

const sourceBody = exact<SourceBody>({
  directory: ['Directory', text],
  roots: ['Roots', texts],
  files: ['Files', textMap],
  profiles: ['Profiles', texts],
  variablesFile: ['VariablesFile', text],
  generated: ['Generated', flag],
  variables: ['Variables', textMap],
  envFiles: ['EnvFiles', textMap],
  values: ['Values', maybe(sourceValues)],
});

export function stackSourceOf({ variables, envFiles, values, ...files }: SourceBody): StackSource {
  return { files: { ...files, secretId: '' }, variables, envFiles, values };
}

function sourceJson({
  files = ReleaseSource.create(),
  variables,
  envFiles,
  values,
}: StackSource): StackSourceJson {
  return {
    Directory: files.directory,
    Roots: files.roots,
    Files: files.files,
    Profiles: files.profiles,
    VariablesFile: files.variablesFile,
    Generated: files.generated,
    Variables: variables,
    EnvFiles: envFiles,
    ...(values && {
      Values: {
        Stored: values.stored,
        Digests: values.digests,
        Defaults: values.defaults,
        ListFiles: values.listFiles,
        Overrides: values.overrides.map(({ file, name }) => ({ File: file, Name: name })),
      },
    }),
  };
}

export type CommonBody = {
  note: string;
  timeoutMs: number | undefined;
  allowDowntime: boolean;
  allowDestructive: boolean | undefined;
  keepData: boolean;
};

/** The body of `POST /stacks/{name}/releases` and of `POST /stacks/{name}/check`. */
export const deploymentBody = exact<
  CommonBody & {
    changes: ChangeBody[];
    watched: string[];
    needs: ReleaseNeed[];
    atomic: boolean | undefined;
    allowSharedVolumes: boolean;
    ownVolumes: string[];
    anonymousVolumes: ServicePath[];
    conversions: VolumeConversion[];
    skipped: InputResult[];
    isEdit: boolean;
    appliesValues: boolean | undefined;
    envFiles: EnvFileNames | undefined;
    expiresInMs: number | undefined;
    expiresVolumes: boolean | undefined;
    source: SourceBody | undefined;
  }
>({
  changes: ['Changes', list(change)],
  watched: ['Watch', texts],
  needs: ['Needs', list(need)],
  atomic: ['Atomic', maybe(flag)],
  allowSharedVolumes: ['AllowSharedVolumes', flag],
  ownVolumes: ['OwnVolumes', texts],
  anonymousVolumes: [
    'AnonymousVolumes',
    list(exact<ServicePath>({ service: ['Service', text], path: ['Path', text] })),
  ],
  conversions: ['Conversions', list(conversion)],
  skipped: ['Skipped', list(skippedInput)],
  isEdit: ['Edit', flag],
  appliesValues: ['AppliesValues', maybe(flag)],
  envFiles: [
    'EnvFiles',
    maybe(
      via(
        texts,
        (names) => ({ names }),
        ({ names }) => names,
      ),
    ),
  ],
  allowDestructive: ['AllowDestructive', maybe(flag)],
  keepData: ['KeepData', flag],
  source: ['Source', maybe(sourceBody)],
  expiresInMs: ['ExpiresInMs', maybe(uint64)],
  expiresVolumes: ['ExpiresVolumes', maybe(flag)],
  allowDowntime: ['AllowDowntime', flag],
  note: ['Note', text],
  timeoutMs: ['TimeoutMs', maybe(uint64)],
});

/** The body of `POST /stacks/{name}/rollback`. */
export const rollbackBody = exact<
  CommonBody & {
    to: number;
    dryRun: boolean;
    allowEmptyVolumes: boolean;
    allowSharedVolumes: boolean;
  }
>({
  to: ['To', uint64],
  dryRun: ['DryRun', flag],
  allowDestructive: ['AllowDestructive', maybe(flag)],
  keepData: ['KeepData', flag],
  allowEmptyVolumes: ['AllowEmptyVolumes', flag],
  allowSharedVolumes: ['AllowSharedVolumes', flag],
  allowDowntime: ['AllowDowntime', flag],
  note: ['Note', text],
  timeoutMs: ['TimeoutMs', maybe(uint64)],
});

export function releaseJson(status: ReleaseStatus): ReleaseJson {
  const { release = Release.create(), modified, specs, waiting, source } = status;
  const { finishedAtMs, expiresAtMs, rollbackTo, failedService, failedTaskId } = release;
  return {
    Stack: release.stack,
    Number: release.number,
    Kind: release.kind as ReleaseJson['Kind'],
    State: release.state as ReleaseJson['State'],
    Message: release.message,
    User: release.author?.name ?? '',
    Note: release.note,
    ...(release.commit && { Commit: release.commit }),
    Atomic: release.atomic,
    ...(release.allowDowntime && { AllowDowntime: true }),
    CreatedAt: rfc3339(release.meta?.createdAtMs ?? 0),
    ...(finishedAtMs > 0 && { FinishedAt: rfc3339(finishedAtMs) }),
    ...(expiresAtMs > 0 && { ExpiresAt: rfc3339(expiresAtMs) }),
    ...(release.expiresVolumes && { ExpiresVolumes: true }),
    ...(rollbackTo > 0 && { RollbackTo: rollbackTo }),
    ...(failedService !== '' && { FailedService: failedService }),
    ...(failedTaskId !== '' && { FailedTaskID: failedTaskId }),
    ...(release.failedLog && { FailedLog: release.failedLog }),
    Warnings: release.warnings,
    ...(release.verdict && { Verdict: verdictJson(release.verdict) }),
    Services: release.services.map(({ name, action, applied }) => {
      const spec = Object.hasOwn(specs, name) ? specs[name] : undefined;
      return {
        Name: name,
        Action: action as ReleaseJson['Services'][number]['Action'],
        Applied: applied,
        ...(spec && { Spec: serviceSpec.encode(shownSpec(spec)) as ServiceSpecJson }),
      };
    }),
    ...(status.transfers.length > 0 && {
      Transfers: status.transfers.map((one) => ({
        Kind: one.kind === 'copy' ? 'copy' : 'conversion',
        From: one.from,
        To: one.to,
        NodeName: one.nodeName,
        SetAside: one.setAside,
      })),
    }),
    Modified: modified,
    ...(status.rolledBack.length > 0 && { RolledBack: status.rolledBack }),
    ...(status.revertedTo !== undefined && { RevertedTo: status.revertedTo }),
    Waiting: waiting.map(({ name, text, notice, noticeKind }) => ({
      Name: name,
      Text: text,
      Notice: notice,
      ...(noticeKind !== '' && { NoticeKind: noticeKind }),
    })),
    ...(release.needs.length > 0 && {
      Needs: release.needs.map((one) => ({
        Service: one.service,
        On: one.on,
        Until: one.until,
        Optional: one.isOptional,
      })),
    }),
    ...(source && { Source: sourceJson(source) }),
    ...(source && release.envFiles && { VariablesFiles: release.envFiles.names }),
    ...(status.isSourceWithheld && { SourceWithheld: true }),
  };
}

function verdictJson({ inputs, addresses, omitted }: ReleaseVerdict): VerdictJson {
  return {
    Inputs: inputs.map((one) => ({
      Service: one.service,
      Kind: one.kind as InputResultJson['Kind'],
      Names: one.names,
      Result: one.result as InputResultJson['Result'],
      Severity: one.severity as ResultSeverity,
      Reason: one.reason,
    })),
    Addresses: addresses.map((one) => ({
      Service: one.service,
      Address: one.address,
      ...(one.route !== '' && { Route: one.route }),
      ...(one.publishedPort > 0 && { PublishedPort: one.publishedPort }),
      Result: one.result as AddressResultJson['Result'],
      Severity: one.severity as ResultSeverity,
      Reason: one.reason,
      ...(one.visit && { Visit: visitJson(one.visit) }),
    })),
    ...(omitted > 0 && { Omitted: omitted }),
  };
}

export function factsJson({
  storage,
  rotatedSecrets,
  earlierSpecs,
  envFiles,
  formerVolumes,
  keptCounts,
  deniedSources,
  volumeCopies,
  keptVolumes,
  keepsWrittenVolumes,
}: PlanFacts): PlanFactsJson {
  return {
    Storage: storage as PlanFactsJson['Storage'],
    RotatedSecrets: rotatedSecrets,
    EarlierSpecs: earlierSpecs.flatMap(({ spec, release, user }) => {
      if (spec === undefined) return [];
      const Spec = serviceSpec.encode(shownSpec(spec)) as ServiceSpecJson;
      return { Spec, ...(release > 0 && { Release: release, User: user }) };
    }),
    ...(envFiles && { EnvFiles: envFiles.names }),
    ...(keptCounts.length > 0 && { KeptCounts: keptCounts }),
    ...(deniedSources.length > 0 && { DeniedSources: deniedSources }),
    ...(volumeCopies.length > 0 && {
      VolumeCopies: volumeCopies.map(({ service, volume, nodeId, nodeName, isExcluded }) => ({
        ...(isExcluded && { Excluded: true }),
        Service: service,
        Volume: volume,
        NodeID: nodeId,
        NodeName: nodeName,
      })),
    }),
    ...(keepsWrittenVolumes && { KeepsWrittenVolumes: true }),
    ...(keptVolumes.length > 0 && {
      KeptVolumes: keptVolumes.map(({ service, source, target, isOfImage }) => ({
        Service: service,
        Source: source,
        Target: target,
        OfImage: isOfImage,
      })),
    }),
    ...(formerVolumes.length > 0 && {
      FormerVolumes: formerVolumes.map(({ service, volume }) => ({
        Service: service,
        Volume: volume,
      })),
    }),
  };
}
