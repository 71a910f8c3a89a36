import test from 'ava';
import { MASK } from '../../../../shared/model/volume/option-credentials.ts';
import { volumeDriverRefusals } from '../../../../shared/project/resolve/volume-drivers.ts';
import { stackOf } from '../../../support/compose.ts';

const specsOf = (settings: string, service = 'a') =>
  stackOf(`services: {${service}: {image: x, volumes: ["v:/v:ro"]}}\nvolumes: {v: {${settings}}}`)
    .services;

const nfs = (o: string) => `driver_opts: {type: nfs, device: ":/v", o: "${o}"}`;
const ALL = 'driver_opts.type, driver_opts.device, driver_opts.o';

for (const [before, after, changed] of [
  ['', nfs('addr=a'), ALL],
  [nfs('addr=a'), '', ALL],
  [nfs('addr=a'), nfs('addr=b'), 'driver_opts.o'],
  [nfs('addr=a'), nfs('addr=a')],
  [nfs(`password=${MASK}`), nfs('password=a')],
  [nfs('addr=a'), `name: other, ${nfs('addr=b')}`],
  [nfs('addr=a'), 'name: shop_v, external: true'],
  ['name: shop_v, external: true', nfs('addr=a')],
  ['', 'driver: local, driver_opts: {type: "", device: ""}'],
  ['', 'driver: sshfs', 'driver'],
  ['driver: sshfs', 'driver: "sshfs:latest"'],
  ['', 'driver: replicated, driver_opts: {size: 1G}'],
] satisfies [string, string, string?][]) {
  test(`a change of a volume from {${before}} to {${after}} is ${changed ? 'refused' : 'accepted'}`, (t) => {
    t.deepEqual(
      volumeDriverRefusals(specsOf(before), specsOf(after, 'renamed')).map(
        (text) => /^cannot change (.*) of the existing volume shop_v: /.exec(text)?.[1],
      ),
      changed ? [changed] : [],
    );
  });
}
