import { readFileSync } from 'node:fs';
import test from 'ava';
import { ENGINE_VERSION } from '../../../../agent/api/engine/version.ts';
import { describeHost } from '../../../../agent/cluster/node/io/description.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';

test("the cluster is told the same engine version as this host's clients", (t) => {
  const description = describeHost({
    hostname: 'h1',
    labels: {},
    genericResources: [],
    dataPathAddress: '127.0.0.1',
  });
  t.is(description.engineVersion, ENGINE_VERSION);
});

test("our own version is the package's", (t) => {
  t.is(SHOAL_VERSION, JSON.parse(readFileSync('package.json', 'utf8')).version);
});
