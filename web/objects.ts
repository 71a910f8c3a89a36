import type { Level } from '../shared/dashboard/tasks.ts';
import type { ContainerJson } from '../shared/docker/api/container.ts';
import type { NetworkJson } from '../shared/docker/api/engine.ts';
import type { FileJson } from '../shared/docker/api/swarm.ts';
import { COMPOSE_PROJECT_LABEL, STACK_LABEL, TASK_ID_LABEL } from '../shared/labels/names.ts';
import { imageName } from './model.ts';

/** A row in the list of networks, secrets, configs or containers. */
export type ObjectRow = Readonly<{
  id: string;
  name: string;
  /** A short description, such as the driver name, `secret` or `config`. */
  kind: string;
  level: Level;
  details: string;
  stack: string;
  labels?: Readonly<Record<string, string>>;
  atMs: number | undefined;
  /** Whether the object is predefined and cannot be removed. */
  isFixed: boolean;
}>;

const timeOf = (text: string | undefined) => {
  const ms = Date.parse(text ?? '');
  return ms > 0 ? ms : undefined;
};
const byName = (a: ObjectRow, b: ObjectRow) =>
  a.name.localeCompare(b.name, 'en', { numeric: true });
const PREDEFINED = new Set(['bridge', 'host', 'none', 'ingress', 'docker_gwbridge']);

export function networkRows(networks: readonly NetworkJson[]): readonly ObjectRow[] {
  return networks
    .map((network): ObjectRow => {
      const subnets = (network.IPAM?.Config ?? []).flatMap(({ Subnet }) => Subnet ?? []);
      const traits = [
        network.Scope === 'swarm' ? 'cluster-wide' : 'local',
        ...subnets,
        ...(network.Ingress ? ['ingress'] : []),
        ...(network.Internal ? ['internal'] : []),
        ...(network.Attachable ? ['attachable'] : []),
      ];
      return {
        id: network.Id,
        name: network.Name,
        kind: network.Driver,
        level: 'ok',
        details: traits.join(' · '),
        stack: network.Labels?.[STACK_LABEL] ?? '',
        labels: network.Labels ?? {},
        atMs: timeOf(network.Created),
        isFixed: PREDEFINED.has(network.Name),
      };
    })
    .sort(byName);
}

export function fileRows(
  kind: 'secret' | 'config',
  files: readonly FileJson[],
): readonly ObjectRow[] {
  return files
    .map(
      ({ ID, CreatedAt, UpdatedAt, Spec }): ObjectRow => ({
        id: ID,
        name: Spec.Name,
        kind,
        level: 'ok',
        details: kind === 'secret' ? 'value hidden' : '',
        stack: Spec.Labels?.[STACK_LABEL] ?? '',
        labels: Spec.Labels ?? {},
        atMs: timeOf(UpdatedAt ?? CreatedAt),
        isFixed: false,
      }),
    )
    .sort(byName);
}

const LEVELS: Readonly<Record<string, Level>> = {
  running: 'ok',
  restarting: 'busy',
  paused: 'busy',
  dead: 'bad',
};

/** Returns rows for the standalone containers on this host. Task containers are shown with their services instead. */
export function containerRows(containers: readonly ContainerJson[]): readonly ObjectRow[] {
  return containers
    .filter(({ Labels }) => Labels?.[TASK_ID_LABEL] === undefined)
    .map((container): ObjectRow => {
      const ports = (container.Ports ?? []).flatMap(({ PublicPort, PrivatePort }) =>
        PublicPort ? `${PublicPort}:${PrivatePort}` : [],
      );
      return {
        id: container.Id,
        name: (container.Names[0] ?? container.Id.slice(0, 12)).replace(/^\//, ''),
        kind: container.State,
        level: LEVELS[container.State] ?? 'off',
        details: [imageName(container.Image), container.Status, ...new Set(ports)].join(' · '),
        stack: container.Labels?.[COMPOSE_PROJECT_LABEL] ?? '',
        atMs: container.Created * 1000,
        isFixed: false,
      };
    })
    .sort((a, b) => Number(a.level === 'off') - Number(b.level === 'off') || byName(a, b));
}
