import test from 'ava';
import { versionSkew } from '../../../cli/provision/version-skew.ts';

const managers = (...versions: string[]) => versions.map((Version) => ({ Manager: true, Version }));

test('a new node with another version than the managers causes a warning', (t) => {
  t.is(
    versionSkew('h4', '0.6.0', [...managers('0.5.0'), { Manager: false, Version: '0.6.0' }]),
    'h4 gets Shoal 0.6.0, but the cluster runs 0.5.0: run "shoal cluster upgrade" afterwards',
  );
  t.is(
    versionSkew('h4', '0.6.0', managers('0.10.0', '0.9.0')),
    'h4 gets Shoal 0.6.0, but the cluster runs 0.10.0: install the client of 0.10.0, and run "shoal cluster upgrade"',
  );
});

test('the version of any manager, or an unknown version, causes no warning', (t) => {
  t.is(versionSkew('h4', '0.6.0-1', managers('0.5.0', '0.6.0')), undefined);
  t.is(versionSkew('h4', '0.6.0', managers('')), undefined);
});
