import { existsSync, mkdirSync, mkdtempSync, readlinkSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import test from 'ava';
import {
  dockerDataRootHint,
  dockerDataRootSource,
  linkLayerRecords,
} from '../../../../../../agent/containers/runtime/mounts/io/docker-data-root.ts';

test("bind mounts of Docker's data root map to Shoal's on a host without Docker", (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'shoal-folder-'));
  t.teardown(() => rmSync(folder, { recursive: true }));
  const [own, docker] = [join(folder, 'shoal'), join(folder, 'docker')];
  const bound = (source: string, readOnly: boolean) =>
    dockerDataRootSource({ source, readOnly }, { own, docker });
  t.is(bound(`${docker}/`, true), own);
  t.is(bound(`${docker}/volumes`, false), `${own}/volumes`);
  t.true(existsSync(`${own}/volumes`), 'also before the first volume');
  t.is(bound(`${docker}/volumes/db/_data`, true), `${own}/volumes/db/_data`);
  t.is(bound(docker, false), docker, 'an engine in a container');
  for (const other of ['/containers', '/volumes2', '/volumes/../node', '2', '/..']) {
    t.is(bound(docker + other, true), docker + other);
  }
  mkdirSync(`${docker}/volumes`, { recursive: true });
  t.is(bound(docker, true), docker, 'a real Docker');
});

test('the error for a missing Docker-only bind source includes advice', (t) => {
  t.regex(dockerDataRootHint('/var/lib/docker/'), /mount this path read-only/);
  t.regex(dockerDataRootHint('/var/lib/docker/containers'), /or set a log driver/);
  t.is(dockerDataRootHint('/srv/containers'), '');
});

test('linkLayerRecords() creates a relative symlink and is idempotent', (t) => {
  const own = mkdtempSync(join(tmpdir(), 'shoal-folder-'));
  t.teardown(() => rmSync(own, { recursive: true }));
  linkLayerRecords(own, `${own}/containers`);
  linkLayerRecords(own, `${own}/containers`);
  t.is(readlinkSync(`${own}/image/overlayfs/layerdb/mounts`), '../../../containers');
});
