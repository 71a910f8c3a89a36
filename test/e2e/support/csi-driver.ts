// A strict CSI driver for tests. Usage: csi-driver.ts DIRECTORY [NODE_ID [node]]. Without NODE_ID, it is only a
// controller, and with `node` it has no controller. All hosts share DIRECTORY, which contains:
//   volumes/ID/data        the volume's files, or in `disk` the contents of a block volume
//   volumes/ID/used        the number of bytes that NodeGetVolumeStats reports, which fails without this file
//   volumes/ID/calls       one line for each call to a node service that mounts or unmounts
//   volumes/ID/attached    the id of the node to which the volume is attached
//   volumes/ID/size        the capacity, and in `node-size` the size that the node has expanded to
//   volumes/ID/fenced-NODE allows a detach from the node while the volume is staged there
//   snapshots/ID           a copy of a volume's files
//   faults/METHOD.ID       `fail` rejects the call, `hang` delays it while the file exists, `lost` fails it after its effect
//   violations             one line for each call that was out of order
import { execFileSync } from 'node:child_process';
import * as fs from 'node:fs';
import { setTimeout as delay } from 'node:timers/promises';
import { Server, ServerCredentials, type ServiceDefinition, status } from '@grpc/grpc-js';
import * as csi from '../../../shared/gen/csi/csi.ts';

const [root = '', nodeId = '', only = ''] = process.argv.slice(2);
const file = (id: string, name: string) => `${root}/volumes/${id}/${name}`;
const read = (path: string) => (fs.existsSync(path) ? fs.readFileSync(path, 'utf8') : '');
const remove = (path: string) => fs.rmSync(path, { recursive: true, force: true });
const isMounted = (path: string) => read('/proc/self/mountinfo').includes(` ${path} `);
const targetOf = (staging: string) => staging.replace('/staged/', '/published/');
const capabilities = (...types: number[]) => ({
  capabilities: types.map((type) => ({ rpc: { type } })),
});

function check(condition: boolean, violation: string): void {
  if (condition) return;
  fs.appendFileSync(`${root}/violations`, `${nodeId}: ${violation}\n`);
  throw new Error(violation);
}

function bind(source: string, target: string): void {
  if (!isMounted(target)) execFileSync('/bin/mount', ['-o', 'bind', source, target]);
}

function losetup(...args: string[]): string {
  return execFileSync('/usr/sbin/losetup', args, { encoding: 'utf8' }).trim();
}

function unmount(path: string): void {
  if (isMounted(path)) execFileSync('/bin/umount', [path]);
}

const controller = {
  controllerGetCapabilities: () => capabilities(1, 2, 5, 9),
  createVolume(request: csi.CreateVolumeRequest) {
    const { name, capacityRange, volumeContentSource, volumeCapabilities } = request;
    const snapshot = volumeContentSource?.snapshot?.snapshotId;
    const capacityBytes = capacityRange?.requiredBytes ?? 0;
    fs.mkdirSync(file(name, 'data'), { recursive: true });
    fs.writeFileSync(file(name, 'size'), String(capacityBytes));
    if (volumeCapabilities[0]?.block)
      fs.writeFileSync(file(name, 'disk'), Buffer.alloc(capacityBytes));
    if (snapshot)
      fs.cpSync(`${root}/snapshots/${snapshot}`, file(name, 'data'), { recursive: true });
    const volumeContext = { created: name };
    return { volume: { volumeId: name, capacityBytes, volumeContext, accessibleTopology: [] } };
  },
  deleteVolume({ id }: csi.DeleteRequest) {
    check(read(file(id, 'attached')) === '', 'deleted an attached volume');
    remove(file(id, ''));
  },
  controllerPublishVolume({ volumeId, nodeId: node }: csi.ControllerPublishRequest) {
    check(['', node].includes(read(file(volumeId, 'attached'))), 'attached a volume to two nodes');
    fs.writeFileSync(file(volumeId, 'attached'), node);
    return { publishContext: { node } };
  },
  controllerUnpublishVolume({ volumeId, nodeId: node }: csi.ControllerUnpublishRequest) {
    if (read(file(volumeId, 'attached')) !== node) return;
    const isFenced = fs.existsSync(file(volumeId, `fenced-${node}`));
    check(
      isFenced || !fs.existsSync(file(volumeId, `staged-${node}`)),
      `detached staged ${volumeId}`,
    );
    remove(file(volumeId, 'attached'));
  },
  controllerExpandVolume({ volumeId, capacityRange }: csi.ControllerExpandRequest) {
    const capacityBytes = capacityRange?.requiredBytes ?? 0;
    fs.writeFileSync(file(volumeId, 'size'), String(capacityBytes));
    return { capacityBytes, nodeExpansionRequired: true };
  },
  createSnapshot({ name, sourceVolumeId }: csi.CreateSnapshotRequest) {
    fs.cpSync(file(sourceVolumeId, 'data'), `${root}/snapshots/${name}`, { recursive: true });
    return { snapshot: { snapshotId: name, sizeBytes: 0, readyToUse: true } };
  },
  deleteSnapshot: ({ id }: csi.DeleteRequest) => remove(`${root}/snapshots/${id}`),
};

const node = {
  nodeGetCapabilities: () => capabilities(1, 2, 3),
  nodeGetInfo: () => ({ nodeId, maxVolumesPerNode: '9223372036854775807' }),
  nodeStageVolume(request: csi.NodeStageRequest) {
    const { volumeId, publishContext, volumeContext } = request;
    check(read(file(volumeId, 'attached')) === nodeId, 'staged a volume that is not attached');
    check(publishContext.node === nodeId && volumeContext.created === volumeId, 'lost a context');
    fs.writeFileSync(file(volumeId, `staged-${nodeId}`), '');
    check(
      !request.volumeCapability?.block === !fs.existsSync(file(volumeId, 'disk')),
      'lost the type',
    );
    if (!request.volumeCapability?.block) bind(file(volumeId, 'data'), request.stagingTargetPath);
  },
  nodePublishVolume(request: csi.NodePublishRequest) {
    const { volumeId, stagingTargetPath, targetPath } = request;
    if (request.volumeCapability?.block) {
      if (isMounted(targetPath)) return;
      fs.writeFileSync(targetPath, '');
      return bind(losetup('--find', '--show', '--nooverlap', file(volumeId, 'disk')), targetPath);
    }
    check(isMounted(stagingTargetPath), 'published a volume that is not staged');
    fs.mkdirSync(targetPath, { recursive: true });
    bind(stagingTargetPath, targetPath);
  },
  nodeUnpublishVolume: ({ path }: csi.VolumePath) => unmount(path),
  nodeUnstageVolume({ volumeId, path }: csi.VolumePath) {
    check(!isMounted(targetOf(path)), 'unstaged a published volume');
    unmount(path);
    const device = losetup('-n', '-O', 'NAME', '-j', file(volumeId, 'disk'));
    if (device !== '') losetup('-d', device);
    remove(file(volumeId, `staged-${nodeId}`));
  },
  nodeGetVolumeStats({ volumeId }: csi.VolumeStatsRequest) {
    const [total, used] = [
      read(file(volumeId, 'size')),
      fs.readFileSync(file(volumeId, 'used'), 'utf8'),
    ];
    const inodes = { unit: 2, total: '9', used: '9', available: '0' };
    return { usage: [inodes, { unit: 1, total, used, available: '0' }] };
  },
  nodeExpandVolume({ volumeId, volumePath }: csi.NodeExpandRequest) {
    check(isMounted(volumePath), 'expanded a volume that is not published');
    fs.writeFileSync(file(volumeId, 'node-size'), read(file(volumeId, 'size')));
  },
};

async function withFaults(method: string, volumeId: string, handle: () => unknown) {
  const fault = () => read(`${root}/faults/${method}.${volumeId}`);
  if (fault() !== '') fs.writeFileSync(`${root}/faults/${method}.${volumeId}.hit`, '');
  while (fault() === 'hang') await delay(100);
  if (fault() === 'fail') throw new Error('injected failure');
  if (/^node.*(stage|publish)/i.test(method) && fs.existsSync(file(volumeId, '')))
    fs.appendFileSync(file(volumeId, 'calls'), `${nodeId} ${method}\n`);
  const response = handle();
  if (fault() === 'lost') throw new Error('injected loss of the response');
  return response ?? {};
}

const server = new Server();

function serve(service: ServiceDefinition, handlers: Record<string, (request: never) => unknown>) {
  const wrapped = Object.entries(handlers).map(([method, handle]) => [
    method,
    (call: { request: { volumeId?: string } }, done: (error: unknown, value?: unknown) => void) =>
      withFaults(method, call.request.volumeId ?? '', () => handle(call.request as never)).then(
        (response) => done(null, response),
        (error: Error) => done({ code: status.INTERNAL, details: error.message }),
      ),
  ]);
  server.addService(service, Object.fromEntries(wrapped));
}

serve(csi.IdentityService, { probe: () => ({}), getPluginCapabilities: () => capabilities() });
if (only !== 'node') serve(csi.ControllerService, controller);
if (nodeId !== '') serve(csi.NodeService, node);
server.bindAsync(process.env.CSI_ENDPOINT ?? '', ServerCredentials.createInsecure(), (error) => {
  if (error) throw error;
});
process.on('SIGTERM', () => process.exit(0));
