// Reads what the plan for a lost node needs: the leader's answer, the records of volumes, and the stored backups.

import { type NamedBackup, parseBackupName } from '../../../shared/backups/names.ts';
import type { BackupJson } from '../../../shared/docker/api/backup.ts';
import type { NodeJson, ServiceJson, TaskJson } from '../../../shared/docker/api/swarm.ts';
import type { StoredBackupJson } from '../../../shared/docker/api/volume-replacement.ts';
import { messageOf } from '../../../shared/errors.ts';
import { AVAILABILITY_GROUP_LABEL } from '../../../shared/labels/names.ts';
import { readLocations } from '../../../shared/project/resolve/volume-locations.ts';
import type { BackupSource } from '../../backup/io/backup-source.ts';
import { readCoverage } from '../../backup/io/coverage.ts';
import type { Engine } from '../../engine/io/engine.ts';
import { type LossPlan, planLoss } from '../lost-node.ts';
import { writtenPaths } from '../removal.ts';
import { previewRemoval } from './preview.ts';

export type BackupOptions = Readonly<{
  /** Opens the backups on this machine. */
  backups(): Promise<BackupSource & { passphrase(): Promise<Readonly<{ value: string }>> }>;
  /** Whether the user has named a target. Otherwise, the leader reads the volumes from the schedule's target. */
  hasOwnSource: boolean;
}>;

export type Loss = LossPlan &
  Readonly<{
    doubts: readonly string[];
    /** Whether a mount may have data on the node that no record shows. */
    hasUnknownMounts: boolean;
    /** Why the backups cannot be listed. */
    targetError: string | undefined;
    /** The services that had tasks on the node. */
    serviceIds: readonly (string | undefined)[];
  }>;

/** The backups of the cluster, in the schedule's target or in the one that the user has named. */
export class Backups {
  readonly #engine: Engine;
  readonly #options: BackupOptions;
  #source: ReturnType<BackupOptions['backups']> | undefined;

  constructor(engine: Engine, options: BackupOptions) {
    this.#engine = engine;
    this.#options = options;
  }

  /** Returns the newest first. */
  async list(): Promise<NamedBackup[]> {
    const { ID } = await this.#engine.get<{ ID: string }>('/swarm');
    const names = this.#options.hasOwnSource
      ? await (await this.#opened()).list()
      : await this.#scheduled();
    return names
      .flatMap((name) => parseBackupName(name) ?? [])
      .filter(({ clusterId }) => clusterId === ID)
      .sort((a, b) => b.atMs - a.atMs);
  }

  /** Opens the target on this machine. It prompts for the passphrase at most once. */
  async open(): Promise<Readonly<{ source: BackupSource; passphrase: string }>> {
    const source = await this.#opened();
    return { source, passphrase: (await source.passphrase()).value };
  }

  /** Like `open`, but returns undefined if the leader reads the volumes' backups. */
  async own() {
    return this.#options.hasOwnSource ? await this.open() : undefined;
  }

  #opened() {
    this.#source ??= this.#options.backups();
    return this.#source;
  }

  async #scheduled(): Promise<string[]> {
    const engine = this.#engine;
    const { Target } = await engine.get<BackupJson>('/cluster/backup-schedule');
    if (Target === '') return [];
    const listed = await engine.get<StoredBackupJson[]>('/cluster/backups');
    return listed.map(({ Name }) => Name);
  }
}

/** An unreadable target is not an error here, because a node without local volumes needs no backups. */
export async function readLoss(engine: Engine, node: NodeJson, backups: Backups): Promise<Loss> {
  const [
    { Volumes: rows, HostPaths, Warnings },
    locations,
    listing,
    own,
    services,
    nodes,
    preview,
  ] = await Promise.all([
    readCoverage(engine),
    readLocations(engine, {}),
    backups.list().then(
      (stored) => ({ stored, targetError: undefined }),
      (error: unknown) => ({ stored: undefined, targetError: messageOf(error) }),
    ),
    engine.get<TaskJson[]>('/tasks', { node: [node.ID] }),
    engine.get<ServiceJson[]>('/services'),
    engine.get<NodeJson[]>('/nodes'),
    previewRemoval(engine, node.ID),
  ]);
  if (HostPaths === undefined) throw new Error(Warnings.join('\n'));
  const service = services.flatMap(({ ID, Spec }) =>
    Spec.Labels?.[AVAILABILITY_GROUP_LABEL] ? ID : [],
  );
  const members = service.length === 0 ? [] : await engine.get<TaskJson[]>('/tasks', { service });
  const [{ stored, targetError }, loss] = [listing, preview.loss];
  const tasks = [...own, ...members];
  const pathLocations = await Promise.all(
    writtenPaths(loss, own).map((volume) => readLocations(engine, { volume, node: node.ID })),
  ).then((lists) => lists.flat());
  const doubts = [
    ...(loss?.Doubts ?? [
      'you lack the permission to list the data of hosts, so this list can be incomplete',
    ]),
    ...(targetError ? [`the backups cannot be read: ${targetError}`] : []),
  ];
  return {
    ...planLoss({ node, nodes, loss, rows, locations, pathLocations, stored, tasks, services }),
    doubts,
    hasUnknownMounts: (loss?.Doubts.length ?? 0) > 0,
    targetError,
    serviceIds: own.map(({ ServiceID }) => ServiceID),
  };
}
