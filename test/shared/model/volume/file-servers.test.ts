import test from 'ava';
import { isOnFileServer } from '../../../../shared/model/volume/file-servers.ts';
import { nodeFixture } from '../../../support/objects.ts';

test('a path is on a file server if the longest reported entry that contains it is one', (t) => {
  const fileServers = { paths: ['/mnt/nas', '/mnt/nas/disk/share'], localPaths: ['/mnt/nas/disk'] };
  const node = nodeFixture({ description: { fileServers } });
  const cases: [string, boolean][] = [
    ['/mnt/nas', true],
    ['/mnt/nas/media', true],
    ['//mnt/./nas/', true],
    ['/mnt', false],
    ['/mnt/nas2', false],
    ['/mnt/nas/disk/db', false],
    ['/mnt/nas/disk/share/media', true],
    ['/mnt/nas/../local', false],
    ['mnt/nas', false],
  ];
  for (const [path, expected] of cases) t.is(isOnFileServer(node, path), expected, path);
  t.false(isOnFileServer(nodeFixture(), '/mnt/nas'));
  t.false(isOnFileServer(undefined, '/mnt/nas'));
});
