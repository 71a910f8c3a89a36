import { readFileSync } from 'node:fs';
import test from 'ava';
import { ENGINE_VERSION } from '../../../../agent/api/engine/version.ts';
import { describeHost } from '../../../../agent/cluster/node/io/description.ts';
import { SHOAL_VERSION } from '../../../../shared/version.ts';

test('the cluster and local clients see the same engine version', (t) => {
  const description = describeHost({
    hostname: 'h1',
    labels: {},
    genericResources: [],
    dataPathAddress: '127.0.0.1',
  });
  t.is(description.engineVersion, ENGINE_VERSION);
});

test('the Shoal version matches the package version', (t) => {
  t.is(SHOAL_VERSION, JSON.parse(readFileSync('package.json', 'utf8')).version);
});
