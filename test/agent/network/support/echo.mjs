// echo.mjs NAME PORT [ADDRESS]
// Sends "NAME CLIENT_ADDRESS" to each TCP client and in response to each UDP packet. Then echoes TCP input.
import dgram from 'node:dgram';
import net from 'node:net';

const [name, port, host = '0.0.0.0'] = process.argv.slice(2);
const say = (address) => `${name} ${address.replace('::ffff:', '')}\n`;
const server = net.createServer((socket) => {
  socket.on('error', () => socket.destroy());
  socket.write(say(socket.remoteAddress ?? ''));
  socket.on('data', (data) => socket.write(data));
});
server.listen({ port: Number(port), host }, () => {
  const udp = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4');
  udp.on('message', (_, from) => udp.send(say(from.address), from.port, from.address));
  udp.bind(Number(port), host, () => console.log('ready'));
});
