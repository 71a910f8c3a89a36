// Rules for cluster volumes, their groups and CSI drivers.
import { can } from '../../../../shared/access/can.ts';
import type { Named } from '../../../../shared/access/scope.ts';
import type { ServiceSpec } from '../../../../shared/gen/shoal/v1/objects.ts';
import type { VolumeSpec } from '../../../../shared/gen/shoal/v1/storage.ts';
import { CSI_ID_LABEL } from '../../../../shared/labels/names.ts';
import { groupOfSource, sourceOfGroup } from '../../../../shared/model/volume/cluster-mounts.ts';
import { find } from '../../../model/find.ts';
import { secretRestrictions } from './managers.ts';
import { hasScopePrefix } from './other-teams.ts';
import { volumeUse } from './references.ts';
import { type Context, type Finding, grant, ownsService, setting, wholeObject } from './rules.ts';

export function isDriverService(spec: Named | undefined): boolean {
  return spec?.labels[CSI_ID_LABEL] !== undefined;
}

/** A CSI driver runs with full privileges, and has the secrets and the data of all teams' volumes. */
export function driverService({ spec }: Context<ServiceSpec>): Finding[] {
  return isDriverService(spec) ? [wholeObject('admin', 'the privileges of a CSI driver')] : [];
}

/** A task can get any volume of a group, so all of them must be in scope. An empty group is authorized by its name. */
export function clusterSourceUse(source: string, context: Context): Finding[] {
  const group = groupOfSource(source);
  if (group === undefined) return volumeUse(source, context);
  const members = context.view.byKey('volume', 'group', group);
  const isOwn =
    members.length === 0 ? hasScopePrefix(context, group) : !hasForeignVolume(group, context);
  return isOwn ? [] : [grant('unscoped', `the volume group ${group}`)];
}

/** The services of another team that mount this name would get the new volume. */
export function volumeName(name: string, context: Context): Finding[] {
  return hasForeignService(name, context)
    ? [setting('unscoped', `the name ${name}, which a service outside of the scope mounts`)]
    : [];
}

export function volumeGroup(group: string, context: Context): Finding[] {
  const isShared =
    hasForeignVolume(group, context) || hasForeignService(sourceOfGroup(group), context);
  return isShared ? [setting('unscoped', `membership in the volume group ${group}`)] : [];
}

export function volumeSecret(reference: string, context: Context): Finding[] {
  const name = context.view.get('secret', reference)?.spec?.name ?? reference;
  return secretRestrictions(name, context, `the secret ${name}`, undefined);
}

/** A volume that is created from a snapshot has the data of the original volume. */
export function snapshotOrigin(reference: string, { view, spec }: Context<VolumeSpec>): Finding[] {
  // The original can be removed once the volume exists, and the source of an existing volume never changes.
  if (view.byName('volume', spec.name)?.spec?.source?.volume === reference) return [];
  const { name = '', labels = {} } = find(view, 'volume', reference).spec ?? {};
  const object = { kind: 'volume', name, labels } as const;
  return [setting({ action: 'use', object }, `a snapshot of the volume ${name}`)];
}

function hasForeignVolume(group: string, { view, caller }: Context): boolean {
  return view.byKey('volume', 'group', group).some(({ spec }) => {
    const { name = '', labels = {} } = spec ?? {};
    return !can(caller, 'use', { kind: 'volume', name, labels });
  });
}

function hasForeignService(source: string, context: Context): boolean {
  const services = context.view.byKey('service', 'volume', source);
  return services.some(({ spec }) => !ownsService(context, spec));
}
