// archive.mjs ADDRESS DIRECTORY MIRROR
// Serves the apt archive of the scenario no-mirror at http://ADDRESS/ubuntu. The indexes are the files in DIRECTORY, which
// no-mirror.sh writes. Requests for packages are redirected to the Debian mirror. Prints a line when the server is ready.
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';

const [address, directory, mirror] = process.argv.slice(2);

createServer(async (request, response) => {
  const { pathname } = new URL(request.url, 'http://archive');
  if (pathname.startsWith('/ubuntu/pool/')) {
    response
      .writeHead(302, { location: mirror + pathname.slice('/ubuntu'.length), 'content-length': 0 })
      .end();
    return;
  }
  const content = await readFile(directory + pathname).catch(() => undefined);
  response.statusCode = content === undefined ? 404 : 200;
  response.end(content);
}).listen(80, address, () => console.log('ready'));
