import test from 'ava';
import { checkVolumeOptions } from '../../../../shared/model/volume/volume-options.ts';

for (const [options, message] of [
  [{}, undefined],
  [{ type: 'nfs', device: ':/x', o: 'addr=10.0.0.1' }, undefined],
  [{ type: 'none', device: '/srv', o: 'bind' }, undefined],
  [
    { type: 'cifs', device: '//nas:445/x' },
    "port not allowed in CIFS device URL, include 'port' in 'o='",
  ],
  [{ type: 'tmpfs' }, 'missing required option: "device"'],
  [{ o: 'bind' }, 'missing required option: "device"'],
  [{ device: '/srv' }, 'missing required option: "type"'],
  [{ mountpoint: '/srv' }, 'invalid option: "mountpoint"'],
  [{ toString: 'x' }, 'invalid option: "toString"'],
  [{ size: '10g' }, 'quota size requested but no quota support'],
] as const) {
  test(`volume options ${JSON.stringify(options)}: ${message ?? 'good'}`, (t) => {
    const check = () => checkVolumeOptions(Object.fromEntries(Object.entries(options)));
    if (message === undefined) t.notThrows(check);
    else t.throws(check, { message });
  });
}
