// release.mjs URL DIRECTORY
// Serves the files in DIRECTORY at URL, the address of a release. Like GitHub, it redirects each request to another path.
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { basename, join } from 'node:path';

const [url, directory] = process.argv.slice(2);
const { hostname, port, pathname } = new URL(url);

createServer(async (request, response) => {
  const name = basename(request.url);
  if (request.url === pathname + name) {
    response.writeHead(302, { location: `/assets/${name}` }).end();
    return;
  }
  const isAsset = request.url === `/assets/${name}`;
  const content = isAsset
    ? await readFile(join(directory, name)).catch(() => undefined)
    : undefined;
  response.statusCode = content === undefined ? 404 : 200;
  response.end(content);
}).listen(Number(port), hostname, () => console.log('ready'));
