import type { BackupJson } from '../../shared/docker/api/backup.ts';
import type { NodePreviewJson } from '../../shared/docker/api/maintenance.ts';
import type { StackDataJson } from '../../shared/docker/api/stack-data.ts';
import type { NodeJson, ServiceJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeLocationJson } from '../../shared/docker/api/volume-location.ts';
import type { VolumeRowJson } from '../../shared/docker/api/volume-overview.ts';
import type { StoredBackupJson } from '../../shared/docker/api/volume-replacement.ts';
import { messageOf } from '../../shared/errors.ts';
import { STACK_LABEL } from '../../shared/labels/names.ts';
import {
  longRunning,
  restartRefusal,
  withForceUpdate,
} from '../../shared/model/service/restart.ts';
import { removeStack } from '../../shared/project/steps/apply.ts';
import { replacedText } from '../../shared/volumes/listing.ts';
import { type Action, scaledTo, tasksText } from '../actions.ts';
import type { Restorable } from '../backups.ts';
import type { NodeRow, ServiceRow } from '../model.ts';
import type { ObjectRow } from '../objects.ts';
import type { StackRow } from '../stacks.ts';
import { change, cluster, filtersQuery, get, getSlow, post, remove } from './api.ts';

export function scale({ id, name, stack, wanted }: ServiceRow, isScaled: boolean): Action {
  const byLoad = isScaled ? ' Autoscaling may change the replica count again.' : '';
  return {
    title: `Scale ${name}`,
    count: wanted,
    effect: (count) => {
      if (count === wanted) return `The service currently has ${tasksText(wanted)}.${byLoad}`;
      if (count === 0) return `Stops all tasks. ${name} will no longer serve requests.${byLoad}`;
      const verb = count < wanted ? 'Stops' : 'Starts';
      return `${verb} ${tasksText(Math.abs(count - wanted))}: from ${wanted} to ${count}.${byLoad}`;
    },
    stack: stack || undefined,
    loadPlan: async () => {
      const { scalingFacts, scalingFindings } = await import(
        '../../shared/project/preview/scaling.ts'
      );
      const { Spec: spec } = await cluster.get<ServiceJson>(`/services/${id}`);
      const to = (count: number) => [{ spec, mode: scaledTo(spec, count).Mode }];
      // These counts concern all of the service's volumes, so the facts apply to any other count.
      const facts = await scalingFacts(cluster, to(wanted === 0 ? 2 : 0));
      return (count) => scalingFindings(to(count), facts);
    },
    button: 'Scale',
    run: (count) => change<ServiceJson>(`services/${id}`, (spec) => scaledTo(spec, count)),
  };
}

export function restart({ id, name, stack, wanted }: ServiceRow): Action {
  return {
    title: `Restart ${name}`,
    effect: () => `Restarts ${tasksText(wanted)} with a rolling update.`,
    stack: stack || undefined,
    ...restarting(async () => [await get<ServiceJson>(`services/${id}`)]),
  };
}

export function restartStack({ name }: StackRow): Action {
  const query = filtersQuery({ label: [`${STACK_LABEL}=${name}`] });
  return {
    title: `Restart ${name}`,
    effect: () =>
      'Restarts the tasks of all services at the same time, each with a rolling update. Jobs do not run again.',
    stack: name,
    ...restarting(async () => {
      const services = longRunning(await get<ServiceJson[]>(`services?status=true&${query}`));
      if (services.length === 0) throw new Error('The stack has no running services.');
      return services;
    }),
  };
}

/** Restarts the services that `read` has returned for the plan. */
function restarting(read: () => Promise<readonly ServiceJson[]>) {
  let services: readonly ServiceJson[] = [];
  let query = '';
  return {
    button: 'Restart',
    async loadPlan() {
      const { readLosses } = await import('../../shared/project/preview/read-plan.ts');
      const { readRestartMode } = await import('../../shared/project/preview/read-restart.ts');
      services = await read();
      for (const service of services) {
        const refusal = restartRefusal(service);
        if (refusal) throw new Error(`Cannot restart ${service.Spec.Name}: ${refusal}`);
      }
      const mode = await readRestartMode(
        cluster,
        services.map(({ Spec }) => Spec),
      );
      query = mode.query;
      const findings = await readLosses(cluster, mode.replaced);
      return () => findings;
    },
    async run() {
      for (const { ID } of services)
        await change<ServiceJson>(`services/${ID}`, withForceUpdate, query);
    },
  };
}

export function drain({ id, name, tasks }: NodeRow): Action {
  return {
    title: `Drain ${name}`,
    effect: () =>
      `Moves the tasks of ${name} to other nodes, with their local volumes. It has ${tasksText(tasks)}, and receives no new ones until it is activated.`,
    loadDetails: async () => {
      const { drainForecast } = await import('../../shared/maintenance/drain-text.ts');
      try {
        const [preview, locations] = await Promise.all([
          getSlow<NodePreviewJson>(`nodes/${id}/drain`),
          getSlow<VolumeLocationJson[]>('cluster/volume-locations'),
        ]);
        return drainForecast(preview, locations).map(
          (line) => `${line.charAt(0).toUpperCase()}${line.slice(1)}.`,
        );
      } catch (error) {
        return [`Cannot determine which services stop and which data stays: ${messageOf(error)}`];
      }
    },
    button: 'Drain',
    run: () => setAvailability(id, 'drain'),
  };
}

export function activate({ id, name }: NodeRow): Action {
  return {
    title: `Activate ${name}`,
    effect: () =>
      'Allows new tasks on this node. Tasks that run on other nodes are not moved back.',
    button: 'Activate',
    run: () => setAvailability(id, 'active'),
  };
}

function setAvailability(id: string, Availability: string): Promise<void> {
  return change<NodeJson>(`nodes/${id}`, (spec) => ({ ...spec, Availability }));
}

export function removeService({ id, name, running }: ServiceRow): Action {
  return {
    title: `Remove ${name}`,
    effect: () =>
      `Stops ${tasksText(running)} and removes the service. Volumes and networks are kept.`,
    button: 'Remove',
    isDanger: true,
    run: () => remove(`services/${id}`),
  };
}

const PATHS = { secret: 'secrets', config: 'configs' } as const;

export function removeObject(page: 'networks' | 'secrets', row: ObjectRow): Action {
  const path = page === 'secrets' ? PATHS[row.kind as keyof typeof PATHS] : page;
  const dataWarning = page === 'networks' ? '' : ' Its data will be permanently deleted.';
  return {
    title: `Remove ${row.name}`,
    effect: () => `It can only be removed if it is not in use.${dataWarning}`,
    button: 'Remove',
    isDanger: true,
    run: () => remove(`${path}/${encodeURIComponent(row.id)}`),
  };
}

/** `nodeId` is the node that serves the API. */
export function removeVolume({ ID, Name, Nodes }: VolumeRowJson, nodeId: string): Action {
  const node = ID === '' ? Nodes[0] : undefined;
  const host = node === undefined || node.ID === nodeId ? '' : `nodes/${node.ID}/`;
  return {
    title: node === undefined ? `Remove ${Name}` : `Remove ${Name} from ${node.Hostname}`,
    effect: () =>
      'It can only be removed if no container or service uses it. Its data will be permanently deleted.',
    button: 'Remove',
    isDanger: true,
    run: () => remove(`${host}volumes/${ID || `${encodeURIComponent(Name)}?local=1&unused=1`}`),
  };
}

export function removeOutdatedCopies(copies: readonly VolumeRowJson[], nodeId: string): Action {
  const remaining = new Set(copies);
  return {
    title: 'Remove outdated copies',
    effect: () =>
      `Permanently deletes ${replacedText(copies)}. The current copies are kept. You can no longer revert the restores that have replaced this content.`,
    button: 'Remove',
    isDanger: true,
    run: async () => {
      for (const copy of remaining) {
        await removeVolume(copy, nodeId).run(0);
        remaining.delete(copy);
      }
    },
  };
}

export function removeContainer({ id, name, level }: ObjectRow): Action {
  return {
    title: `Remove ${name}`,
    effect: () =>
      level === 'off'
        ? 'Removes the container and all of its data outside of volumes.'
        : 'Kills and removes the running container, and all of its data outside of volumes.',
    button: 'Remove',
    isDanger: true,
    run: () => remove(`containers/${id}?force=true`),
  };
}

export function removeStackAction({ name, services, running }: StackRow): Action {
  return {
    title: `Remove ${name}`,
    effect: () =>
      `Stops ${tasksText(running)} and removes ${services.length === 1 ? 'the service' : `all ${services.length} services`}, with the stack’s own networks, secrets and configs. Volumes are kept, and so are the secrets that a volume or a setting of the cluster uses.`,
    loadDetails: async () => {
      const { historyLines, keptLines } = await import(
        '../../shared/project/preview/removal-text.ts'
      );
      const [history, kept] = await Promise.all([
        historyLines(cluster, name),
        getSlow<StackDataJson>(`stacks/${encodeURIComponent(name)}/volumes`).then(
          (data) => keptLines(name, data),
          (error: unknown) => [`Cannot list the volumes that are kept: ${messageOf(error)}`],
        ),
      ]);
      return [...history, ...kept];
    },
    button: 'Remove',
    isDanger: true,
    run: async () => {
      await removeStack(cluster, name);
    },
  };
}

/** `onRequested` receives the number by which the status of the backups identifies the request. */
export function backUpNow(
  { Target, Volumes }: BackupJson,
  onRequested: (request: number) => void,
): Action {
  const volumes = Volumes
    ? 'Containers are paused while their volumes are copied, unless a volume is backed up live.'
    : 'The schedule includes no volumes.';
  return {
    title: 'Back up now',
    effect: () => `Writes a backup to ${Target}. ${volumes}`,
    button: 'Back up',
    run: async () => {
      const { Requests } = await post<{ Requests: number }>('cluster/backup-schedule/run', {});
      onRequested(Requests);
    },
  };
}

/** `onStarted` receives the ID of the replacement. */
export function restoreVolume(
  { volume, nodeId, nodeName }: Restorable,
  { Name, Time, Node }: StoredBackupJson,
  onStarted: (id: string) => void,
): Action {
  return {
    title: `Restore ${volume} on ${nodeName}`,
    effect: () =>
      `Stops the tasks that use ${volume} on ${nodeName}, and starts them with the backup of ${Time.replace('.000', '')}${Node && `, which was taken on ${Node}`}. The present content is kept under another name.`,
    button: 'Restore',
    isDanger: true,
    run: async () => {
      const Volumes = [{ Volume: volume, Node: nodeId, Backup: Name }];
      onStarted((await post<{ ID: string }>('cluster/volume-replacements', { Volumes })).ID);
    },
  };
}
