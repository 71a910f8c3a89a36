// asker.ts [--keep-alive] URL...
// Requests each URL repeatedly until stdin closes, over new connections or a single kept-alive one. Prints a line after
// the first request. At the end, it prints the results as JSON: {asked, failed: [{url, atMs, afterMs, error, reached,
// port}]}.
import { Agent, get } from 'node:http';

const PAUSE_MS = 10;
const PATIENCE_MS = 10_000;

/** The stage that a request reached, which shows where a failed request was lost. */
type Trace = { reached: 'connecting' | 'connected' | 'head' | 'body'; port: number | undefined };
type Failure = Readonly<{ url: string; atMs: number; afterMs: number; error: string }> & Trace;

const isKeptAlive = process.argv[2] === '--keep-alive';
const urls = process.argv.slice(isKeptAlive ? 3 : 2);
const failed: Failure[] = [];
let asked = 0;
let hasBegun = false;
let isOver = false;
process.stdin.resume();
process.stdin.once('end', () => {
  isOver = true;
});

function ask(url: string, trace: Trace, agent: Agent | false): Promise<void> {
  return new Promise((resolve, reject) => {
    const request = get(url, { agent }, (response) => {
      trace.reached = 'head';
      response.on('data', () => {
        trace.reached = 'body';
      });
      response.once('error', reject);
      response.once('end', () => {
        if (response.statusCode === 200 && response.complete) resolve();
        else reject(new Error(`status ${response.statusCode}, complete: ${response.complete}`));
      });
    });
    request.once('socket', (socket) => {
      const connected = () => {
        trace.reached = 'connected';
        trace.port = socket.localPort;
      };
      if (request.reusedSocket) connected();
      else socket.once('connect', connected);
    });
    request.setTimeout(PATIENCE_MS, () => request.destroy(new Error('no answer in time')));
    request.once('error', reject);
  });
}

async function askOn(url: string): Promise<void> {
  const agent = isKeptAlive && new Agent({ keepAlive: true, maxSockets: 1 });
  while (!isOver) {
    const atMs = Date.now();
    const trace: Trace = { reached: 'connecting', port: undefined };
    asked += 1;
    try {
      await ask(url, trace, agent);
    } catch (error) {
      failed.push({ url, atMs, afterMs: Date.now() - atMs, error: String(error), ...trace });
    }
    if (!hasBegun) process.stdout.write('begun\n');
    hasBegun = true;
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

await Promise.all(urls.map(askOn));
process.stdout.write(`${JSON.stringify({ asked, failed })}\n`);
