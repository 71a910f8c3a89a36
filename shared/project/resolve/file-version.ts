import type { FileJson } from '../../docker/api/swarm.ts';
import { VERSION_LABEL, VERSION_OF_LABEL } from '../../labels/names.ts';
import { base64Of } from '../../text/base64.ts';
import { rotatedVersions, rotationLabels } from '../plan/rotated-secrets.ts';
import type { FileBody } from '../steps/steps.ts';

/** Returns a short hash that identifies the content of a secret or config in its name and labels. */
export type ContentVersion = (name: string, template: string, data: Uint8Array) => Promise<string>;

export const originalName = ({ Spec }: FileJson) => Spec.Labels?.[VERSION_OF_LABEL] ?? Spec.Name;

/** The desired content and settings of a secret or config. */
export type DesiredFile = Readonly<{
  kind: 'secret' | 'config';
  name: string;
  labels: Readonly<Record<string, string>>;
  template: string;
  data: Uint8Array;
  driver?: FileBody['Driver'];
  /** Set by `secret rotate`, after which a deployment must not restore the other versions. */
  isRotation?: boolean;
}>;

/**
 * The existing versions of a secret or config. The objects in `found` already have the desired content. `isUnknown` is
 * set if a secret has no version label, in which case only the managers can compare its content.
 */
export type FileVersion = Readonly<{
  found: readonly FileJson[];
  others: readonly FileJson[];
  isUnknown: boolean;
  body: (name: string) => FileBody;
  version: string;
  /** The name for a new object with the content. */
  newName: string;
}>;

/** Compares the existing versions of a secret or config with the desired content. */
export async function fileVersion(
  { kind, name, labels, template, data, driver, isRotation }: DesiredFile,
  objects: readonly FileJson[],
  contentVersion: ContentVersion,
): Promise<FileVersion> {
  // A secret driver looks up the value by the labels, so the labels count as the content.
  const content = driver
    ? new TextEncoder().encode(JSON.stringify([driver, Object.entries(labels).sort()]))
    : data;
  const version = await contentVersion(name, template, content);
  const Data = base64Of(data);
  const family = objects.filter((each) => originalName(each) === name || each.Spec.Name === name);
  const has = ({ Spec }: FileJson) => {
    const known = Spec.Labels?.[VERSION_LABEL];
    if (known !== undefined) return known === version;
    return kind === 'config' && Spec.Data === Data && (Spec.Templating?.Name ?? '') === template;
  };
  const labelsOfFamily = kind === 'secret' ? family.map(({ Spec }) => Spec.Labels ?? {}) : [];
  const replaced = isRotation ? labelsOfFamily.flatMap((one) => one[VERSION_LABEL] ?? []) : [];
  // The plan recognizes a rotated value by the version in its name.
  const needsSuffix =
    family.some(({ Spec }) => Spec.Name === name) ||
    labelsOfFamily.some((one) => rotatedVersions(one).includes(version));
  return {
    version,
    newName: needsSuffix ? `${name}.${version}` : name,
    found: family.filter(has),
    others: family.filter((each) => !has(each)),
    isUnknown:
      kind === 'secret' && family.some(({ Spec }) => Spec.Labels?.[VERSION_LABEL] === undefined),
    body: (own) => ({
      Name: own,
      Labels: {
        ...labels,
        ...rotationLabels(version, labelsOfFamily, replaced),
        [VERSION_LABEL]: version,
        ...(own !== name && { [VERSION_OF_LABEL]: name }),
      },
      Data,
      ...(driver && { Driver: driver }),
      ...(template !== '' && { Templating: { Name: template } }),
    }),
  };
}
