// Usage: servers.ts DIRECTORY
// Runs a volume plugin, and on 127.0.0.1:9000 an S3 server and a webhook. DIRECTORY receives the latest backup,
// the access key of its upload, and the webhook's requests.
import { appendFileSync, mkdirSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { buffer } from 'node:stream/consumers';
import { VolumePlugin } from '../../volume-plugin.ts';

const [, , directory = ''] = process.argv;
const objects = new Map<string, Buffer>();

createServer(async (request, response) => {
  const body = await buffer(request);
  const { pathname, searchParams } = new URL(request.url ?? '', 'http://s3');
  const key = decodeURIComponent(pathname).split('/').slice(2).join('/');
  if (request.method === 'POST') {
    appendFileSync(`${directory}/alerts.jsonl`, `${body}\n`);
    response.end();
  } else if (request.method === 'PUT') {
    objects.set(key, body);
    const [, id = ''] = /Credential=(\w+)/.exec(request.headers.authorization ?? '') ?? [];
    writeFileSync(`${directory}/s3-key-id`, id);
    if (key.endsWith('.backup')) writeFileSync(`${directory}/scheduled.backup`, body);
    response.end();
  } else if (request.method === 'DELETE') {
    objects.delete(key);
    response.writeHead(204).end();
  } else if (searchParams.has('list-type')) {
    const contents = [...objects]
      .filter(([name]) => name.startsWith(searchParams.get('prefix') ?? ''))
      .map(([name, { length }]) => `<Contents><Key>${name}</Key><Size>${length}</Size></Contents>`);
    response.end(`<ListBucketResult>${contents.join('')}</ListBucketResult>`);
  } else if (objects.has(key)) response.end(objects.get(key));
  else response.writeHead(404).end('<Error><Code>NoSuchKey</Code></Error>');
}).listen(9000, '127.0.0.1');

mkdirSync('/run/docker/plugins', { recursive: true });
await new VolumePlugin(`${directory}/plugin`).listen('/run/docker/plugins/external.sock');
