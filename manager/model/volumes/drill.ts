// The rules of a drill, which is a restored cluster that must not contact the systems of the original one.

import { driverServiceOf } from '../../../shared/csi/driver-labels.ts';
import type { ClusterSpec, Mount, Task } from '../../../shared/gen/shoal/v1/objects.ts';
import { sameValue } from '../../../shared/model/equal.ts';
import { isForwarding, isLogPlugin } from '../../../shared/model/logging/log-driver.ts';
import { usesHostNetwork } from '../../../shared/model/network/host-network.ts';
import { isNodeLocal } from '../../../shared/model/network/node-local.ts';
import { isClusterMount } from '../../../shared/model/volume/cluster-mounts.ts';
import type { ReadView } from '../../store/types.ts';
import { precondition } from '../errors.ts';
import { suspendedAddresses } from '../routes/floating-addresses.ts';
import { volumesOfSource } from './volumes.ts';

/** File system types of local volumes that need no server. `none` is a bind mount. */
const LOCAL_TYPES = ['', 'none', 'tmpfs'];

export function isDrill(view: Pick<ReadView, 'cluster'>): boolean {
  return view.cluster()?.spec?.drill === true;
}

/** The settings that make a cluster contact other systems, each with the change that turns it off. */
const OUTBOUND_SETTINGS: Readonly<Record<string, (spec: ClusterSpec) => Partial<ClusterSpec>>> = {
  ACME: ({ acme }) => (acme?.directory ? { acme: undefined } : {}),
  'DNS records': ({ dns }) => (dns?.provider ? { dns: { ...dns, suspended: true } } : {}),
  'a floating address': suspendedAddresses,
  'an external CA': () => ({ externalCas: [] }),
  'node autoscaling': ({ hostPool }) => (hostPool?.max ? { hostPool: undefined } : {}),
  'scheduled backups': ({ backupSchedule }) =>
    backupSchedule?.target ? { backupSchedule: { ...backupSchedule, suspended: true } } : {},
  'a log driver for the access log': ({ httpIngress }) =>
    httpIngress?.accessLogDriver
      ? { httpIngress: { ...httpIngress, accessLogDriver: '', accessLogOptions: {} } }
      : {},
};

export function drillSpec(spec: ClusterSpec): ClusterSpec {
  const changes = Object.values(OUTBOUND_SETTINGS).map((turnOff) => turnOff(spec));
  return Object.assign({ ...spec, drill: true }, ...changes);
}

/** Throws ShoalError `failed-precondition` if the spec of a drill has a setting that contacts other systems. */
export function checkDrillSpec(spec: ClusterSpec): void {
  if (!spec.drill) return;
  for (const [title, turnOff] of Object.entries(OUTBOUND_SETTINGS)) {
    if (sameValue(spec, { ...spec, ...turnOff(spec) })) continue;
    throw precondition(
      `cannot use ${title}: this cluster is a drill, which contacts no other system`,
    );
  }
}

/** Returns a task as a node of a drill runs it, with a log that stays on the host. */
export function drillTask(task: Task): Task {
  const name = task.spec?.logDriver?.name ?? '';
  // Without a name, the task would get the host's default driver.
  const isLocal = name !== '' && !isForwarding(name) && !isLogPlugin(name);
  if (task.spec === undefined || isLocal) return task;
  return { ...task, spec: { ...task.spec, logDriver: { name: 'json-file', options: {} } } };
}

/** Names what a task uses that the firewall of a drill cannot contain. Returns undefined if the task can run. */
export function drillObstacle(view: ReadView, task: Task): string | undefined {
  if (driverServiceOf(task.serviceLabels) !== undefined) return 'a CSI driver';
  if (usesHostNetwork(task.spec)) return "the host's network";
  for (const { networkId } of task.networks) {
    const spec = view.get('network', networkId)?.spec;
    if (isNodeLocal(spec) && !spec?.internal) return `the node-local network ${spec?.name}`;
  }
  const { mounts = [], secrets = [] } = task.spec?.container ?? {};
  const external = mounts.find((mount) => isExternal(view, mount));
  if (external !== undefined) return `the external volume ${external.source || external.target}`;
  const fetched = secrets.find(({ secretId }) => view.get('secret', secretId)?.spec?.driver);
  return fetched && `the driver of the secret ${fetched.secretName}`;
}

function isExternal(view: ReadView, mount: Mount): boolean {
  if (isClusterMount(mount)) {
    return volumesOfSource(view, mount.source).some(({ replication }) => replication === undefined);
  }
  if (mount.type !== 'volume' || mount.volume === undefined) return false;
  const { driver, driverOptions } = mount.volume;
  return !['', 'local'].includes(driver) || !LOCAL_TYPES.includes(driverOptions.type ?? '');
}
