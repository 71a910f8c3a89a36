// Usage: git-https.ts DIRECTORY
// Serves the repositories in DIRECTORY on port 443 with `git http-backend`. A request needs the password in the file `token`.
import { readFileSync } from 'node:fs';
import { createServer } from 'node:https';
import { join } from 'node:path';
import { loginOf, serveGit } from '../../support/git-http.ts';

const [, , directory = ''] = process.argv;
const read = (name: string) => readFileSync(join(directory, name), 'utf8');

createServer({ key: read('tls.key'), cert: read('tls.crt') }, async (request, response) => {
  if (loginOf(request).endsWith(`:${read('token')}`)) await serveGit(directory, request, response);
  else response.writeHead(401, { 'www-authenticate': 'Basic realm="git"' }).end();
}).listen(443, () => console.log('listening'));
