import { isExisting } from '../../shared/csi/existing-volume.ts';
import type { ClusterVolumeJson } from '../../shared/docker/api/cluster-volume.ts';
import type { VolumeJson } from '../../shared/docker/api/engine.ts';
import type { NodeJson } from '../../shared/docker/api/swarm.ts';
import type { VolumeOverviewJson } from '../../shared/docker/api/volume-overview.ts';
import { formatExactSize } from '../../shared/docker/size.ts';
import { messageOf } from '../../shared/errors.ts';
import { REPLICATED_DRIVER } from '../../shared/model/volume/cluster-mounts.ts';
import { oneArgument, pairsOf, requireArguments, UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { type Engine, isNotFound } from '../engine/io/engine.ts';
import { createOnce, repeat } from '../follow/io/repeat.ts';
import { printLine, printOutput, warn } from '../output/io/output.ts';
import { announceRemoval } from '../output/io/removal.ts';
import { removeOutdated } from '../volume/io/remove-outdated.ts';
import {
  clusterPartOf,
  findClusterVolume,
  volumePath,
  WAIT_FLAGS,
  waiter,
} from '../volume/io/volume-progress.ts';
import { updateVolume } from '../volume/io/volume-update.ts';
import { remainingCopyLines } from '../volume/remaining-copies.ts';
import {
  AVAILABILITY_FLAG,
  CLUSTER_FLAGS,
  clusterSpecOf,
  sizeOf,
  snapshotSourceOf,
} from '../volume/volume-flags.ts';

const read = (engine: Engine, name: string) => engine.get<VolumeJson>(volumePath(name));

export const create = command({
  name: 'create',
  about: 'Create a local, replicated or CSI volume',
  takes: 'VOLUME',
  flags: {
    driver: {
      value: 'DRIVER',
      about: 'Volume driver: local (default), replicated, a CSI driver or a volume plugin',
    },
    opt: { value: 'KEY=VALUE', many: true, about: 'Option for the driver' },
    label: { short: 'l', value: 'KEY=VALUE', many: true, about: 'Label of the volume' },
    ...CLUSTER_FLAGS,
    ...WAIT_FLAGS,
  },
  waits: true,
  failover: 'never',
  examples: [
    'shoal volume create --driver replicated --opt size=10G pgdata',
    'shoal volume create --driver ebs.csi.aws.com --required-bytes 20G files',
    'shoal volume create --from-snapshot files/monday files-copy',
    'shoal volume create --driver csi.hetzner.cloud --label shoal.volume.existing-name=pgdata pgdata',
  ],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a volume name');
    const wait = waiter(engine, flags);
    const source = flags['from-snapshot'];
    const isClusterVolume = flags.driver === REPLICATED_DRIVER || clusterSpecOf(flags, undefined);
    if (isClusterVolume) engine.allowFailover();
    const origin =
      source === undefined ? undefined : await read(engine, snapshotSourceOf(source).Volume);
    if (origin?.Options && flags.opt === undefined) {
      warn(
        `the driver options of ${origin.Name} are not copied: repeat them with --opt if the driver needs them`,
      );
    }
    const body = {
      Name: name,
      Driver: flags.driver ?? origin?.Driver ?? 'local',
      DriverOpts: pairsOf('--opt', flags.opt),
      Labels: pairsOf('--label', flags.label),
      ClusterVolumeSpec: clusterSpecOf(flags, origin && clusterPartOf(origin).Spec),
    };
    const send = () => engine.post<VolumeJson>('/volumes/create', body);
    const isNew = isClusterVolume && !(await findClusterVolume(engine, name));
    const created = (await (isNew ? createOnce(send) : send())) ?? (await read(engine, name));
    if (created.ClusterVolume !== undefined) {
      engine.allowFailover();
      await wait(created.ClusterVolume.ID, {
        subject: `the creation of volume ${name}`,
        isDone: (volume) => volume?.Info !== undefined,
      });
    }
    printLine(created.Name);
  },
});

export const inspect = command({
  name: 'inspect',
  about: 'Show the details of one or more volumes as JSON',
  takes: 'VOLUME...',
  examples: ['shoal volume inspect pgdata'],
  async run({ engine, rest }) {
    const names = requireArguments(rest, 'a volume');
    const json = await Promise.all(names.map((name) => read(engine, name)));
    printOutput({ format: 'json' }, { json, text: '' });
  },
});

export const update = command({
  name: 'update',
  about: 'Change the availability or the labels of a cluster volume',
  takes: 'VOLUME',
  flags: {
    ...AVAILABILITY_FLAG,
    'label-add': { value: 'KEY=VALUE', many: true, about: 'Add or change a label' },
    'label-rm': { value: 'KEY', many: true, about: 'Remove a label' },
  },
  examples: ['shoal volume update --availability drain pgdata'],
  async run({ engine, flags, rest }) {
    const name = oneArgument(rest, 'a volume');
    const { availability = '', 'label-add': added, 'label-rm': removed = [] } = flags;
    if (availability === '' && added === undefined && removed.length === 0) {
      throw new UsageError('this command requires --availability, --label-add or --label-rm');
    }
    const { Name } = await updateVolume(engine, name, (volume) => {
      const kept = Object.entries(volume.Labels ?? {}).filter(([key]) => !removed.includes(key));
      const Labels = { ...Object.fromEntries(kept), ...pairsOf('--label-add', added) };
      return { Spec: { Availability: availability }, Labels };
    });
    printLine(Name);
  },
});

/** Warns about the copies on other nodes, because a local volume is removed from only one. Returns false if there is certainly none. */
async function reportOtherCopies(engine: Engine, name: string): Promise<boolean> {
  try {
    const overview = await engine.get<VolumeOverviewJson>('/cluster/volumes?backups=1&skipSizes=1');
    const lines = remainingCopyLines(name, overview);
    lines.forEach(warn);
    return lines.length > 0;
  } catch (error) {
    warn(`other copies of volume ${name} can remain: ${messageOf(error)}`);
    return true;
  }
}

export const rm = command({
  name: 'rm',
  about:
    'Remove one or more volumes and delete their data. A local volume is removed from only one node. If other nodes have a copy of the volume, the command lists those copies',
  takes: 'VOLUME...',
  flags: {
    force: {
      about:
        "Remove the volume from the cluster's state without deleting its data. Applies to a CSI volume, or to a replicated volume whose removal is stuck",
    },
    node: {
      value: 'NODE',
      about: 'Remove a local volume from this node instead of the connected host',
    },
    outdated: {
      about:
        'Keep the volume, and remove its outdated copies from all nodes. "shoal volume revert" can then no longer return to their content',
    },
    ...WAIT_FLAGS,
  },
  waits: true,
  failover: 'never',
  examples: [
    'shoal volume rm pgdata',
    'shoal volume rm --node h2 shop-pr-12_data',
    'shoal volume rm --outdated shop_pgdata',
  ],
  async run({ engine, flags, rest }) {
    const wait = waiter(engine, flags);
    const names = requireArguments(rest, 'a volume');
    if (flags.outdated) {
      if (flags.force) throw new UsageError('--force cannot be combined with --outdated');
      return removeOutdated(engine, names, flags.node, wait);
    }
    for (const name of names) {
      if (flags.node !== undefined) {
        if (flags.force) throw new UsageError('--force cannot be combined with --node');
        announceRemoval(engine, `volume ${name} on node ${flags.node}`);
        await engine.remove(`/nodes/${encodeURIComponent(flags.node)}${volumePath(name)}?unused=1`);
        printLine(name);
        await reportOtherCopies(engine, name);
        continue;
      }
      const { Driver, Labels, ClusterVolume } = await repeat(() => read(engine, name)).catch(
        async (error: unknown) => {
          if (!isNotFound(error) || !(await reportOtherCopies(engine, name))) throw error;
          throw new Error(`${messageOf(error)} on the connected host, so it was not removed`);
        },
      );
      announceRemoval(engine, `volume ${name}`);
      const id = ClusterVolume?.ID;
      // The name of a later argument could refer to another local volume on the next manager.
      if (id !== undefined && name === rest.at(-1)) engine.allowFailover();
      const query = new URLSearchParams({
        ...(id === undefined && { unused: '1' }),
        ...(flags.force && { force: '1' }),
      });
      await engine.remove(`${volumePath(id ?? name)}${query.size > 0 ? `?${query}` : ''}`);
      if (id !== undefined) {
        await wait(id, {
          subject: `the removal of volume ${name}`,
          isDone: (volume) => volume === undefined,
        });
      }
      const storageId = ClusterVolume?.Info?.VolumeID;
      const keepsData = flags.force || isExisting({ labels: Labels ?? {} });
      if (keepsData && storageId && Driver !== REPLICATED_DRIVER)
        warn(`the data of volume ${name} stays in the storage system, with the ID ${storageId}`);
      printLine(name);
      if (id === undefined) await reportOtherCopies(engine, name);
    }
  },
});

export const expand = command({
  name: 'expand',
  about: 'Increase the size of a cluster volume',
  takes: 'VOLUME SIZE',
  flags: WAIT_FLAGS,
  waits: true,
  examples: ['shoal volume expand pgdata 20G'],
  async run({ engine, flags, rest }) {
    const [name, size] = twoArguments(rest, 'a volume and its new size');
    const wait = waiter(engine, flags);
    const RequiredBytes = sizeOf(size);
    const stored = await repeat(() =>
      engine.post<VolumeJson>(`${volumePath(name)}/expand`, { RequiredBytes }),
    );
    let awaitsMount = false;
    const isDone = await wait(clusterPartOf(stored).ID, {
      subject: `the expansion of volume ${name}`,
      isDone(volume) {
        if (!volume?.Expanding) return volume !== undefined;
        // Only a node that mounts the volume can expand its file system.
        awaitsMount =
          !volume.PublishStatus?.length && (volume.Info?.CapacityBytes ?? 0) >= RequiredBytes;
        return awaitsMount;
      },
      problemOf: ({ PublishStatus }) => PublishStatus?.find(({ Problem }) => Problem)?.Problem,
    });
    printLine(
      `${isDone ? 'expanded' : 'expanding'} volume ${name} to ${formatExactSize(RequiredBytes)}`,
    );
    if (awaitsMount) printLine('its file system will grow when a task mounts the volume');
  },
});

export const detach = command({
  name: 'detach',
  about:
    'Release a CSI volume from a node that is turned off. If the node still runs, the data can be corrupted',
  takes: 'VOLUME NODE',
  flags: { timeout: WAIT_FLAGS.timeout },
  waits: true,
  examples: ['shoal volume detach files h2'],
  async run({ engine, flags, rest }) {
    const [name, node] = twoArguments(rest, 'a volume and a node');
    const wait = waiter(engine, flags);
    const nodeId = await nodeIdOf(engine, node);
    const isDetached = (volume: ClusterVolumeJson | undefined) =>
      !volume?.PublishStatus?.some(({ NodeID }) => NodeID === nodeId);
    const stored = await repeat(async (isRetry) => {
      const current = isRetry ? await read(engine, name) : undefined;
      if (current && isDetached(current.ClusterVolume)) return current;
      return engine.post<VolumeJson>(`${volumePath(name)}/detach`, { Node: node });
    });
    await wait(clusterPartOf(stored).ID, {
      subject: `the driver to detach volume ${name}`,
      isDone: isDetached,
      problemOf: ({ PublishStatus }) =>
        PublishStatus?.find(({ NodeID }) => NodeID === nodeId)?.Problem,
    });
    printLine(`detached volume ${name} from ${node}`);
  },
});

export const promote = command({
  name: 'promote',
  about:
    "Make one node's copy of a replicated volume the current copy, even if that copy lacks the latest writes",
  takes: 'VOLUME NODE',
  flags: {
    'accept-data-loss': { about: 'Confirm the loss of the writes that only the other copy has' },
    timeout: { ...WAIT_FLAGS.timeout, about: 'Maximum time to wait for the node (default: 2m)' },
  },
  waits: true,
  examples: ['shoal volume promote pgdata h2 --accept-data-loss'],
  async run({ engine, flags, rest }) {
    const [name, node] = twoArguments(rest, 'a volume and a node');
    const body = { Node: node, AcceptDataLoss: flags['accept-data-loss'] === true };
    const wait = waiter(engine, flags);
    const nodeId = await repeat(() => nodeIdOf(engine, node));
    const stored = await repeat(async (isRetry) => {
      const current = isRetry ? await read(engine, name) : undefined;
      if (current?.ClusterVolume?.Replication?.Current.includes(nodeId)) return current;
      return engine.post<VolumeJson>(`${volumePath(name)}/promote`, body);
    });
    let result = clusterPartOf(stored);
    await wait(result.ID, {
      subject: `${node} to check its copy of volume ${name}`,
      isDone(volume) {
        result = volume ?? result;
        return volume !== undefined && volume.Replication?.Promoting !== nodeId;
      },
    });
    if (!result.Replication?.Current.includes(nodeId)) {
      throw new Error(
        `the copy of volume ${name} on ${node} was not promoted, because it is inconsistent or unavailable, or because a current copy has returned${result.Problem ? `\nState of the volume: ${result.Problem}` : ''}`,
      );
    }
    printLine(`the copy of volume ${name} on ${node} is now the current one`);
  },
});

/** A claim can outlive its node, which only its id identifies then. */
async function nodeIdOf(engine: Engine, node: string): Promise<string> {
  try {
    return (await engine.get<NodeJson>(`/nodes/${encodeURIComponent(node)}`)).ID;
  } catch (error) {
    if (isNotFound(error)) return node;
    throw error;
  }
}

function twoArguments([first, second, ...more]: readonly string[], what: string): [string, string] {
  if (first !== undefined && second !== undefined && more.length === 0) return [first, second];
  throw new UsageError(`this command requires exactly two arguments: ${what}`);
}
