// Shortens findings for the default output. `stack diff`, `--verbose` and JSON have the full findings.

import { withoutDigest } from '../../docker/reference.ts';
import { MAY_FINISH_LABEL } from '../../labels/names.ts';
import { isAnonymousVolumeName, isBindVolumeName } from '../../model/volume/derived-volumes.ts';
import type { Difference, Finding, FindingCode } from './findings.ts';

/** These findings describe the stack and not a change, so every plan has them again. */
const STANDING: readonly FindingCode[] = ['image-held', 'not-replicated'];

/** The tag of a built image is the start of its ID. */
const BUILD_TAG = /:[0-9a-f]{12}$/;

export const isStanding = ({ code }: Finding): boolean => STANDING.includes(code);

/** Returns a finding without digests, and without the generated names of new volumes. */
export function briefFinding(finding: Finding): Finding {
  if ('differences' in finding)
    return { ...finding, differences: finding.differences.map(briefDifference) };
  if (finding.code !== 'image-with-data') return finding;
  const [from, to] = [withoutDigest(finding.from), withoutDigest(finding.to)];
  return from === to ? finding : { ...finding, from, to };
}

/** Replaces the generated volume names in a text about new storage. */
export function withoutGeneratedVolumes(text: string): string {
  return text.replace(/\bvolume ([^\s,]+)/g, (whole, name: string) =>
    isBindVolumeName(name) || isAnonymousVolumeName(name) ? 'a volume' : whole,
  );
}

function briefDifference(difference: Difference): Difference {
  const { kind, setting, from, to } = difference;
  // The name of a volume that is no longer mounted stays, because the user needs it to find the data.
  if (setting === 'mount' && kind === 'added' && to !== undefined)
    return { ...difference, to: withoutGeneratedVolumes(to) };
  // A deployment derives this label from the restart policy.
  if (setting === 'label' && difference.item === MAY_FINISH_LABEL)
    return { kind: 'changed', setting: 'restart' };
  if (setting !== 'image') return difference;
  const [old, next] = [from, to].map((image) => image && withoutDigest(image));
  const [oldName, name] = [old, next].map((image) => image?.replace(BUILD_TAG, ''));
  if (name !== undefined && name === oldName)
    return { kind, setting, item: `${name === next ? `${name} ` : ''}(another build)` };
  return { kind, setting, ...(oldName && { from: oldName }), ...(name && { to: name }) };
}
