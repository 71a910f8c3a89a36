import fs from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import test, { type ExecutionContext } from 'ava';
import type { Container } from '../../../../agent/containers/runtime/types.ts';
import { FileServers } from '../../../../agent/containers/volume/io/file-servers.ts';
import { dependOnDirectory } from '../../../../shared/io/file-systems.ts';
import { silentLog } from '../../../../shared/log.ts';
import { containerConfig } from '../../../support/container-config.ts';
import { partialFake } from '../../../support/partial-fake.ts';

/** Returns a host whose mount tables and configuration are files in a directory. A mount is `POINT TYPE [SOURCE]`. */
function hostOf(t: ExecutionContext) {
  const root = fs.realpathSync(fs.mkdtempSync(join(tmpdir(), 'shoal-servers-')));
  t.teardown(() => fs.rmSync(root, { recursive: true }));
  dependOnDirectory(root);
  const write = (path: string, ...lines: string[]) => {
    fs.mkdirSync(dirname(join(root, path)), { recursive: true });
    fs.writeFileSync(join(root, path), lines.join('\n'));
  };
  const setMounts = (pid: string, ...mounts: string[]) =>
    write(
      `proc/${pid}/mountinfo`,
      ...mounts.map((mount, id) => {
        const [point, type, source = 'none'] = mount.split(' ');
        return `${id} 0 0:${id} / ${point} rw - ${type} ${source} rw`;
      }),
    );
  const containers: Container[] = [];
  const servers = new FileServers({
    root,
    ownDirectories: ['/var/lib/shoal'],
    linkDirectories: [root],
    containers: async () => containers,
    log: silentLog,
  });
  const reportWith = async (...mounts: string[]) => {
    setMounts('self', ...mounts);
    await servers.refresh();
    return servers.report;
  };
  return { root, write, setMounts, containers, reportWith };
}

test('the mounts of file servers are reported with the local mounts below them', async (t) => {
  const { reportWith } = hostOf(t);
  t.is(
    await reportWith('/ nfs', '/proc/fs/nfsd nfsd', '/var/lib/shoal/v nfs4', '/a ext4'),
    undefined,
  );
  const hidden = ['/old/share cifs', '/old ext4', '/over nfs', '/over tmpfs'];
  t.deepEqual(await reportWith('/nas nfs4', '/nas/disk xfs', '/g fuse.glusterfs', ...hidden), {
    paths: ['/g', '/nas'],
    localPaths: ['/nas/disk'],
  });
});

test('an automount is a file server if its configuration says so, or if it has been one', async (t) => {
  const { write, reportWith } = hostOf(t);
  write(
    'etc/fstab',
    '# a comment',
    'nas:/a /a/ nfs x-systemd.automount',
    '/dev/sdb /usb ext4 auto',
  );
  write('etc/systemd/system/b.mount', '[Mount]', 'Where=/b', 'Type=cifs');
  write('etc/auto.misc', 'cd -fstype=iso9660,ro :/dev/cdrom', '* -rw nas:/home/&');
  write('etc/auto.direct', '/d -fstype=cifs ://nas/d');
  const triggers = [
    ...['/a', '/b', '/usb', '/other'].map((point) => `${point} autofs systemd-1`),
    ...['/misc autofs /etc/auto.misc', '/d autofs /etc/auto.direct', '/net autofs -hosts'],
  ];
  const paths = ['/a', '/b', '/d', '/misc', '/net'];
  t.deepEqual(await reportWith(...triggers), { paths, localPaths: ['/misc/cd'] });
  await reportWith(...triggers, '/other ceph');
  t.deepEqual((await reportWith(...triggers))?.paths, [...paths, '/other']);
  t.is(await reportWith(), undefined);
});

test('symbolic links count, and the mounts of a container correct the report', async (t) => {
  const { root, setMounts, containers, reportWith } = hostOf(t);
  fs.symlinkSync('/no-such-nas/media', join(root, 'media'));
  fs.symlinkSync('/etc', join(root, 'local'));
  const paths = async () => (await reportWith('/no-such-nas nfs'))?.paths;
  t.deepEqual(await paths(), ['/no-such-nas', `${root}/media`].sort());

  const mounts = ['/no-such-nas/link', '/no-such-disk/link'].map((source, index) => ({
    ...({ type: 'bind', readOnly: false, propagation: 'rprivate', recursive: true } as const),
    source,
    target: `/${index}`,
  }));
  const state = partialFake<Container['state']>({ status: 'running', pid: 7 });
  containers.push({ config: containerConfig('', { mounts }), state });
  setMounts('7', '/0 ext4', '/1 nfs');
  t.deepEqual(await reportWith('/no-such-nas nfs'), {
    paths: ['/no-such-disk/link', '/no-such-nas', `${root}/media`].sort(),
    localPaths: ['/no-such-nas/link'],
  });
});
