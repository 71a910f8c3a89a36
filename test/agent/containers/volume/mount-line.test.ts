import test from 'ava';
import {
  mountFailure,
  mountLine,
  mountRequest,
  serverName,
  withServerAddress,
} from '../../../../agent/containers/volume/mount-line.ts';
import { withoutCredentials } from '../../../../shared/model/volume/option-credentials.ts';

/** Returns the server name and the mount line after that name is resolved to `address`. */
function line(type: string, device: string, o: string, address = '192.0.2.1') {
  const request = mountRequest({ type, device, o });
  if (request === undefined) throw new Error('nothing to mount');
  const server = serverName(request);
  const resolved = server === undefined ? request : withServerAddress(request, address);
  return [server, mountLine(resolved, '/v/x/_data')];
}

for (const [title, [type, device, o], server, expected] of [
  [
    'NFS in the form that Compose files use',
    ['nfs', ':/export/data', 'addr=10.0.0.5,nolock,soft,rw'],
    undefined,
    ':/export/data /v/x/_data nfs addr=10.0.0.5,nolock,soft,rw 0 0\n',
  ],
  [
    'NFS with a server hostname',
    ['nfs', ':/export', 'addr=nas.example,vers=4'],
    'nas.example',
    ':/export /v/x/_data nfs vers=4,addr=192.0.2.1 0 0\n',
  ],
  [
    'NFS that names the server in the device only',
    ['nfs4', 'nas.example:/export', ''],
    'nas.example',
    'nas.example:/export /v/x/_data nfs4 addr=192.0.2.1 0 0\n',
  ],
  [
    'CIFS with a password',
    ['cifs', '//nas.example/share', 'username=joe,password=p#1 x'],
    'nas.example',
    '//nas.example/share /v/x/_data cifs username=joe,password=p\\0431\\040x,addr=192.0.2.1 0 0\n',
  ],
  [
    'tmpfs',
    ['tmpfs', 'tmpfs', 'size=100m,uid=1000'],
    undefined,
    'tmpfs /v/x/_data tmpfs size=100m,uid=1000 0 0\n',
  ],
  [
    'a directory name with a space',
    ['none', '/srv/my data', 'bind'],
    undefined,
    '/srv/my\\040data /v/x/_data none bind 0 0\n',
  ],
  ['no options', ['ext4', '/dev/sdb1', ''], undefined, '/dev/sdb1 /v/x/_data ext4 defaults 0 0\n'],
] as const) {
  test(`the mount line is correct for ${title}`, (t) => {
    t.deepEqual(line(type, device, o), [server, expected]);
  });
}

test('a volume without a device is not mounted', (t) => {
  t.is(mountRequest({}), undefined);
});

test('volume credentials are never shown, even in errors', (t) => {
  t.is(
    withoutCredentials('rw,username=joe,password=a=b,vers=3'),
    'rw,username=********,password=********,vers=3',
  );
  const request = { type: 'cifs', device: '//nas/x', options: 'username=joe,password=secret' };
  const printed = 'mount: /v/_data: mount(2) system call failed: Connection refused.\n  dmesg(1)';
  t.is(
    mountFailure(request, '/v/_data', printed),
    "error while mounting volume '/v/_data': failed to mount local volume: mount //nas/x:/v/_data, type: cifs, data: username=********,password=********: Connection refused",
  );
});
