import test from 'ava';
import { stackOf } from '../../../support/compose.ts';

test('x-shared marks the mounts of a volume, unless a mount sets the key itself', (t) => {
  const [service] = stackOf(`
services:
  web:
    image: web
    volumes:
      - uploads:/uploads
      - data:/data
      - /anonymous
      - {type: volume, source: uploads, target: /private, x-shared: false}
      - {type: bind, source: /srv/cache, target: /cache, x-shared: true}
volumes:
  uploads: {x-shared: true}
  data:
`).services;
  t.is(service?.Labels?.['stack.shared-mounts'], '/cache,/uploads');
});

test('x-shared must be a boolean', (t) => {
  const file =
    'services: {web: {image: web, volumes: ["data:/data"]}}\nvolumes: {data: {x-shared: often}}';
  t.throws(() => stackOf(file), { message: /volumes.data.x-shared/ });
});
