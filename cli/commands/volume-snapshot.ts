import type { ClusterVolumeJson, SnapshotJson } from '../../shared/docker/api/cluster-volume.ts';
import type { VolumeJson } from '../../shared/docker/api/engine.ts';
import { formatBinarySize } from '../../shared/docker/size.ts';
import { UsageError } from '../command-line/arguments.ts';
import { command } from '../command-line/command.ts';
import { createOnce } from '../follow/io/repeat.ts';
import { printLine, printList } from '../output/io/output.ts';
import { clusterPartOf, volumePath, WAIT_FLAGS, waiter } from '../volume/io/volume-progress.ts';

export const snapshot = command({
  name: 'snapshot',
  about: 'Create, list or remove the snapshots of a CSI volume',
  takes: 'create VOLUME NAME|ls VOLUME|rm VOLUME NAME',
  flags: WAIT_FLAGS,
  waits: true,
  examples: [
    'shoal volume snapshot create files monday',
    'shoal volume snapshot ls files',
    'shoal volume snapshot rm files monday',
  ],
  async run({ engine, flags, rest }) {
    const [action = '', volume = '', name = ''] = rest;
    if (!['create', 'ls', 'rm'].includes(action) || rest.length !== (action === 'ls' ? 2 : 3)) {
      throw new UsageError(
        '"shoal volume snapshot" requires one of: create VOLUME NAME, ls VOLUME, rm VOLUME NAME',
      );
    }
    const wait = waiter(engine, flags);
    const { ID, Snapshots = [] } = clusterPartOf(await engine.get<VolumeJson>(volumePath(volume)));
    if (action === 'ls') {
      return printList(flags, Snapshots, {
        headings: ['NAME', 'CREATED', 'SIZE', 'STATUS'],
        rows: Snapshots.map((each) => [
          each.Name,
          each.CreatedAt,
          each.SizeBytes > 0 ? formatBinarySize(each.SizeBytes) : '',
          statusOf(each),
        ]),
      });
    }
    const path = `${volumePath(ID)}/snapshots`;
    const create = () => engine.post(path, { Name: name });
    if (action === 'rm') await engine.remove(`${path}/${encodeURIComponent(name)}`);
    else await (Snapshots.some(({ Name }) => Name === name) ? create() : createOnce(create));
    const find = (current: ClusterVolumeJson | undefined) =>
      current?.Snapshots?.find((each) => each.Name === name || each.ID === name);
    await wait(ID, {
      subject: `the ${action === 'create' ? 'creation' : 'removal'} of snapshot ${name}`,
      isDone: (current) => (action === 'create' ? find(current)?.Ready === true : !find(current)),
      problemOf: (current) => find(current)?.Problem,
    });
    printLine(name);
  },
});

function statusOf({ PendingDelete, Ready, Problem }: SnapshotJson): string {
  const state = PendingDelete ? 'removing' : Ready ? 'ready' : 'creating';
  return Problem === undefined ? state : `${state}: ${Problem}`;
}
