// A secret provider plugin that listens on the socket given as its argument. The secret's `mode` label selects the
// response.
import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';

createServer(async (request, response) => {
  const { SecretName, SecretLabels: { mode = '' } = {}, TaskID } = JSON.parse(await text(request));
  const answer = JSON.stringify(
    request.url === '/Plugin.Activate'
      ? { Implements: ['secretprovider'] }
      : {
          Value: btoa(`hidden-${SecretName}-${TaskID}`),
          DoNotReuse: mode === 'each',
          Err: mode === 'deny' ? 'no such path' : '',
        },
  );
  response.end(mode === 'torn' ? answer.slice(0, -1) : answer);
}).listen(process.argv[2]);
