// timed-request.mjs tcp|udp ADDRESS PORT
// Prints the response and its latency as {answer, afterMs}. TCP relies on the kernel's retransmissions. UDP resends
// every 300 ms, as typical clients do.
import dgram from 'node:dgram';
import net from 'node:net';

const [protocol, host, port] = process.argv.slice(2);
const began = performance.now();
const say = (answer) => {
  console.log(
    JSON.stringify({ answer: String(answer).trim(), afterMs: performance.now() - began }),
  );
  process.exit();
};
// The kernel retransmits after 1, 3, 7, 15 and 31 s.
setTimeout(() => say('TIMEOUT'), 60_000);
console.log('trying');
if (protocol === 'tcp') {
  const socket = net.connect({ host, port: Number(port) });
  socket.on('data', say);
  socket.on('error', (error) => say(error.code));
} else {
  const socket = dgram.createSocket('udp4');
  socket.on('message', say);
  socket.on('error', (error) => say(error.code));
  socket.connect(Number(port), host, () => {
    const ask = () => socket.send('who', (error) => error && say(error.code));
    ask();
    setInterval(ask, 300);
  });
}
