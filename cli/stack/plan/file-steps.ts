// Computes the steps for the secrets and configs of a stack, and for the secrets that hold its shipped files.

import type { ServiceSpecJson } from '../../../shared/docker/api/service-spec.ts';
import type { FileJson, ServiceJson } from '../../../shared/docker/api/swarm.ts';
import { SHIPPED_LABEL, STACK_LABEL } from '../../../shared/labels/names.ts';
import { rotatedSecrets } from '../../../shared/project/plan/rotated-secrets.ts';
import { namesOfFiles } from '../../../shared/project/resolve/desired-files.ts';
import { type DesiredFile, fileVersion } from '../../../shared/project/resolve/file-version.ts';
import { type Shipment, shipmentCreations } from '../../../shared/project/resolve/shipments.ts';
import type { Step } from '../../../shared/project/steps/steps.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { contentVersion } from '../secrets/io/content-version.ts';
import { type FileKind, matchingVersion, obsoleteVersions } from '../secrets/versions.ts';

/** Outdated versions of a secret or config. */
export type OutdatedFiles = Readonly<{
  kind: FileKind;
  objects: readonly FileJson[];
  /** The name of the version that replaces the objects. */
  current?: string;
}>;

type FileSteps = Readonly<{
  steps: readonly Step[];
  /**
   * The cluster's name for the current version of each secret and config. The key is `secret NAME` or `config NAME`,
   * with the name from the Compose file.
   */
  names: ReadonlyMap<string, string>;
  notes: readonly string[];
  outdated: readonly OutdatedFiles[];
  /** The names of the versions that `secret rotate` has replaced. */
  rotated: ReadonlySet<string>;
}>;

export async function fileSteps(
  engine: Engine,
  files: readonly DesiredFile[],
  specs: readonly ServiceSpecJson[],
  canWrite: boolean,
): Promise<FileSteps> {
  const steps: Step[] = [];
  const names = new Map<string, string>();
  const notes: string[] = [];
  const outdated: OutdatedFiles[] = [];
  let rotated = new Set<string>();
  const used = new Set(specs.flatMap(namesOfFiles));
  const lists = await Promise.all(
    (['secret', 'config'] as const)
      .filter((kind) => files.some((file) => file.kind === kind))
      .map(async (kind) => ({ kind, objects: await engine.get<FileJson[]>(`/${kind}s`) })),
  );
  for (const { kind, objects } of lists) {
    const own = files.filter((file) => file.kind === kind);
    if (kind === 'secret')
      rotated = rotatedSecrets(
        objects.map(({ Spec }) => ({ name: Spec.Name, labels: Spec.Labels ?? {} })),
      );
    for (const file of own) {
      const version = await fileVersion(file, objects, contentVersion);
      const first = objects.find(({ Spec }) => Spec.Name === file.name);
      const isUsed = ({ Spec }: FileJson) => used.has(`${kind} ${Spec.Name}`);
      const isOpen = !canWrite && version.found.length === 0 && version.isUnknown;
      const existing = isOpen
        ? first
        : await matchingVersion(engine, kind, version, file.name, isUsed);
      if (isOpen) {
        notes.push(
          `${kind} ${file.name}: cannot determine before deployment whether its content changes`,
        );
      }
      const name = existing?.Spec.Name ?? version.newName;
      names.set(`${kind} ${file.name}`, name);
      if (existing === undefined)
        steps.push({ kind: `create-${kind}`, name, file: version.body(name) });
      // Remove only versions that the stack created. A manually created object could be the user's only copy of the
      // data.
      const earlier = obsoleteVersions(version, file.name, existing?.ID).filter(
        ({ Spec }) => Spec.Labels?.[STACK_LABEL] === file.labels[STACK_LABEL],
      );
      outdated.push({ kind, objects: earlier, current: name });
    }
  }
  return { steps, names, notes, outdated, rotated };
}

/**
 * Returns the steps that create the missing secrets, and the secrets that neither the deployment nor a rollback needs.
 */
export async function shipmentSteps(
  engine: Engine,
  stack: string,
  shipments: readonly Shipment[],
): Promise<Readonly<{ steps: readonly Step[]; outdated: readonly FileJson[] }>> {
  const ofStack = `${STACK_LABEL}=${stack}`;
  const secrets = await engine.get<FileJson[]>('/secrets', { label: [ofStack, SHIPPED_LABEL] });
  const services =
    secrets.length === 0 ? [] : await engine.get<ServiceJson[]>('/services', { label: [ofStack] });
  const needed = new Set([
    ...shipments.map(({ secret }) => secret),
    ...services
      .flatMap(({ Spec, PreviousSpec }) => [Spec, PreviousSpec])
      .flatMap((spec) => spec?.TaskTemplate.ContainerSpec?.Secrets ?? [])
      .map(({ SecretName }) => SecretName),
  ]);
  const steps = shipmentCreations(stack, shipments, secrets);
  return { steps, outdated: secrets.filter(({ Spec }) => !needed.has(Spec.Name)) };
}
