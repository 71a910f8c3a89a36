// ask.mjs tcp|udp HOST PORT COUNT [WITHIN_MS]
// Sends COUNT requests, each from a new socket, and prints the responses as JSON. A refused or timed-out request yields
// its error code instead.
import dgram from 'node:dgram';
import net from 'node:net';

const [protocol, host, port, count = '1', withinMs = '20000'] = process.argv.slice(2);
const tcp = () =>
  new Promise((resolve) => {
    const socket = net.connect({ host, port: Number(port) });
    const end = (answer) => {
      socket.destroy();
      resolve(answer);
    };
    socket.setTimeout(Number(withinMs), () => end('TIMEOUT'));
    socket.on('error', (error) => end(error.code));
    socket.once('data', (data) => end(data.toString().trim()));
  });
const udp = () =>
  new Promise((resolve) => {
    const socket = dgram.createSocket(host.includes(':') ? 'udp6' : 'udp4');
    const end = (answer) => {
      clearTimeout(timer);
      socket.close();
      resolve(answer);
    };
    const timer = setTimeout(() => end('TIMEOUT'), Number(withinMs));
    socket.on('error', (error) => end(error.code));
    socket.on('message', (data) => end(data.toString().trim()));
    socket.connect(Number(port), host, () => socket.send('x'));
  });
const answers = [];
for (let i = 0; i < Number(count); i++) answers.push(await (protocol === 'tcp' ? tcp() : udp()));
console.log(JSON.stringify(answers));
process.exit(0);
