import { backupTarget } from '../../../shared/backups/backup-target.ts';
import type { BackupSchedule, BackupStatus } from '../../../shared/gen/shoal/v1/objects.ts';
import { isRemoteFileSystem } from '../../../shared/model/volume/classify.ts';
import { type Address, addressOf } from '../../../shared/net/address.ts';
import { ownEndpoints } from '../../model/nodes/own-endpoints.ts';
import type { ReadView } from '../../store/types.ts';

/** The host of the leader, which writes the backups. */
export type BackupHost = Readonly<{
  nodeId: string;
  fileSystemTypeOf(path: string): string | undefined;
}>;

/** These file systems are stored outside of the host, although they are not known to be the same on every host. */
const PASSED_THROUGH = /^(fuse(\.|$)|virtiofs|9p)/;
const SSH_PORT = 22;

/** Returns the node whose loss would also lose the backups in a schedule's target, or an empty string if there is none. */
export function backupHolder(
  view: ReadView,
  host: BackupHost,
  schedule: BackupSchedule,
  before: BackupStatus | undefined,
): string {
  const place = placeOf(schedule);
  if (place === undefined) return '';
  if (typeof place === 'string') {
    const type = host.fileSystemTypeOf(place) ?? '';
    if (isRemoteFileSystem(type) || PASSED_THROUGH.test(type)) return '';
    // A backup requires the earlier ones, so a second manager that has written one shares the directory.
    const earlier = before?.targetSinceMs ? before.holderNodeId : undefined;
    return (earlier ?? host.nodeId) === host.nodeId ? host.nodeId : '';
  }
  const own = ownEndpoints(view, [...view.all('node')])(place);
  if (own?.kind === 'caller') return host.nodeId;
  return own?.nodeIds.length === 1 ? (own.nodeIds[0] ?? '') : '';
}

/** Returns the directory or the address of a target, or undefined for a provider's own endpoint. */
function placeOf(schedule: BackupSchedule): string | Address | undefined {
  const target = backupTarget(schedule);
  if (target.kind === 'directory') return target.path;
  if (target.kind === 's3') return addressOf(target.endpoint);
  const { location } = target;
  if (location.backend === 'local') return location.repository;
  if (location.backend === 'sftp')
    return { host: location.host.toLowerCase(), port: Number(location.port) || SSH_PORT };
  const server = location.repository.replace(/^\w+:/, '');
  const url = URL.parse(/^https?:/.test(server) ? server : `https://${server}`);
  return location.backend === 'b2' || url === null ? undefined : addressOf(url);
}
