/**
 * `services.ts DIRECTORY REGISTRY_URL`
 * Runs the npm mirror and the ACME server on the servers' network until `servers.sh down`, so that they outlive a run with
 * `--keep`. Writes `acme.pem`, `issuer.pem` and finally `acme-directory` to DIRECTORY.
 */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { startPebble } from '../../support/pebble.ts';
import { addressOf } from '../servers.ts';
import { serveMirror } from './npm-mirror.ts';

const [, , directory = '', registry = ''] = process.argv;
const url = new URL(registry);
await serveMirror(join(directory, 'npm'), url);
const pebble = await startPebble({
  httpPort: 80,
  address: url.hostname,
  resolvesTo: addressOf('s1'),
});
process.once('SIGTERM', () => pebble.stop().finally(() => process.exit()));
await writeFile(join(directory, 'acme.pem'), pebble.caPem);
await writeFile(join(directory, 'issuer.pem'), pebble.issuerRootPem);
await writeFile(join(directory, 'acme-directory'), pebble.directory);
