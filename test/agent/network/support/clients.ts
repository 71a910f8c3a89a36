import { fileURLToPath } from 'node:url';
import { sh, type Underlay } from './underlay.ts';

const NODE = process.execPath;
const support = (name: string) => fileURLToPath(new URL(`./${name}`, import.meta.url));

/** Sends `count` requests to an `echo.mjs` server. Returns the response or the error code of each. */
export async function ask(
  netns: string,
  protocol: 'tcp' | 'udp',
  address: string,
  port: number,
  count = 1,
  withinMs = 20_000,
): Promise<string[]> {
  const args = [`--net=${netns}`, NODE, support('ask.mjs'), protocol, address];
  return JSON.parse(await sh('nsenter', ...args, `${port}`, `${count}`, `${withinMs}`));
}

export function resolve(netns: string, method: string, name: string): Promise<string[] | string> {
  const code = `const { Resolver } = require('dns').promises;
    const resolver = new Resolver({ timeout: 20_000, tries: 1 });
    resolver.setServers(['127.0.0.11']);
    resolver[process.argv[1]](process.argv[2])
      .then((found) => console.log(JSON.stringify(found)), (error) => console.log(JSON.stringify(error.code)));`;
  return sh('nsenter', `--net=${netns}`, NODE, '-e', code, method, name).then(JSON.parse);
}

export const names = (answers: readonly string[]) =>
  [...new Set(answers.map((answer) => answer.split(' ')[0] ?? ''))].sort();
export const sources = (answers: readonly string[]) =>
  [...new Set(answers.map((answer) => answer.split(' ')[1] ?? answer))].sort();

/**
 * Starts an echo server that responds with its name and the client's address. It runs until the underlay is torn down.
 */
export async function serve(
  underlay: Underlay,
  netns: string,
  name: string,
  { port = 8000, address = '0.0.0.0' } = {},
): Promise<void> {
  const child = underlay.start(netns, NODE, support('echo.mjs'), name, String(port), address);
  await new Promise((ready) => child.stdout?.once('data', ready));
}

/** Reports whether `bytes` of data come back unchanged from an `echo.mjs`. */
export async function transfer(
  netns: string,
  address: string,
  port: number,
  bytes = 4 << 20,
): Promise<boolean> {
  const code = `const [host, port] = process.argv.slice(1);
    const socket = require('net').connect({ host, port: Number(port) });
    const size = ${bytes};
    const sent = require('crypto').randomBytes(size);
    const parts = [];
    let length = -1;
    socket.on('data', (chunk) => {
      if (length < 0) { length = 0; chunk = chunk.subarray(chunk.indexOf(10) + 1); socket.write(sent); }
      parts.push(chunk); length += chunk.length;
      if (length >= size) { console.log(Buffer.concat(parts).equals(sent)); process.exit(); }
    });
    setTimeout(() => { console.log('only ' + length); process.exit(); }, 20000);`;
  const output = await sh('nsenter', `--net=${netns}`, NODE, '-e', code, address, String(port));
  return output.trim() === 'true';
}
