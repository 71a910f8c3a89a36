// forward.mjs FROM TO [FROM TO]...
// Forwards connections. Each address is HOST:PORT or the path of a Unix socket. Prints a line when all listeners are ready.
import { once } from 'node:events';
import { connect, createServer } from 'node:net';

function parse(address) {
  const [host, port] = address.split(':');
  return address.startsWith('/') ? { path: address } : { host, port: Number(port) };
}

const addresses = process.argv.slice(2).map(parse);
while (addresses.length > 0) {
  const [from, to] = addresses.splice(0, 2);
  const server = createServer({ allowHalfOpen: true }, (client) => {
    const upstream = connect({ ...to, allowHalfOpen: true });
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy());
    client.pipe(upstream).pipe(client);
  });
  await once(server.listen(from), 'listening');
}
console.log('ready');
